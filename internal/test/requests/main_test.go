package requests

import (
	"flag"
	"testing"

	"github.com/samsalog/samsa/internal/test/sample"
)

var tryMistakes = flag.Bool("mistakes", false, "build the tests with planted bugs, and require that each is detected")

func TestMain(m *testing.M) { sample.RunOnOneThread(m) }
