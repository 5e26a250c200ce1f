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
	settings := t.declaredSettings()
	settings.Name, settings.Partitions = t.Codec.Name, cmp.Or(settings.Partitions, defaultPartitions)
	return testhook.Declaration{Codec: t.Codec, Settings: settings}
}
