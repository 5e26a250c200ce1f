package service

import (
	"testing"

	"github.com/samsalog/samsa/internal/test/sample"
)

func TestMain(m *testing.M) { sample.RunOnOneThread(m) }
