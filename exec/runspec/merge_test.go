package runspec

import (
	"fmt"
	"strings"
	"testing"

	"skep/store/costtest"
)

func TestMergeEnv_KeepsTheOrder(t *testing.T) {
	for _, tt := range []struct{ under, over, want string }{
		{"A=1 B=1", "C=2 A=2 C=3", "A=2 B=1 C=3"},
		{"A=1 B=1", "A C A=2", "B=1 A=2"},
		{"A=1 B A=2", "B A A=3", "B A=3"},
		{"AB=1", "A=2 A", "AB=1"},
	} {
		if got := strings.Join(mergeEnv(strings.Fields(tt.under), strings.Fields(tt.over)), " "); got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}

func TestMergeEnv_CostsInProportion(t *testing.T) {
	costtest.Linear(t, 300, func(n int) func() {
		env := make([]string, n)
		for i := range env {
			env[i] = fmt.Sprintf("V%040d=a", i) // a comparison with a name of this length allocates
		}
		return func() { mergeEnv(env[:n/2], env) }
	})
}
