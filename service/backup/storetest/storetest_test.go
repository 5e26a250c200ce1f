package storetest_test

import (
	"path/filepath"
	"testing"

	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
)

func TestMemoryConforms(t *testing.T) {
	storetest.Run(t, func(*testing.T) backup.Store { return storetest.Memory() })
}

func TestDirConforms(t *testing.T) {
	storetest.Run(t, func(t *testing.T) backup.Store { return backup.Dir(filepath.Join(t.TempDir(), "archive")) })
}
