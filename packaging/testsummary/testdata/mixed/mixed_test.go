package mixed

import (
	"flag"
	"testing"

	"skep/store/needs"
)

var fail = flag.Bool("fail", false, "makes a subtest fail")

func TestTable(t *testing.T) {
	t.Run("first", func(t *testing.T) { t.Log("chatter") })
	t.Run("second", func(t *testing.T) {
		if *fail {
			t.Error("got 1, want 2")
		}
	})
}

func TestSlow(t *testing.T) {
	t.Run("only/case", func(t *testing.T) {
		t.Log("chatter")
		needs.Slow(t)
	})
}

func TestProgram(t *testing.T) { needs.Program(t, "no-such-program") }
func TestSuite(t *testing.T)   { needs.Extra(t, "needs -sites: run make test-sites") }
func TestInVM(t *testing.T)    { needs.Long(t) }
