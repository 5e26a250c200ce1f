package service

import (
	"cmp"

	"github.com/samsalog/samsa/internal/base/testhook"
)

var _ = testhook.RegisterDeclarations(func(topic any) testhook.Declaration {
	if t, ok := topic.(interface{ testDeclaration() testhook.Declaration }); ok {
		return t.testDeclaration()
	}
	return testhook.Declaration{}
})

func (t Topic[T]) testDeclaration() testhook.Declaration {
	return t.declaration().forTests(t.Codec)
}

func (d declaration) forTests(codec any) testhook.Declaration {
	d.settings.Name = d.name
	d.settings.Partitions = cmp.Or(d.settings.Partitions, defaultPartitions)
	return testhook.Declaration{Codec: codec, Settings: d.settings}
}
