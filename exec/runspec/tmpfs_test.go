package runspec

import (
	"slices"
	"testing"
)

func TestSpec_LeavesOutStoredTmpfsOptionsThatDockerRefuses(t *testing.T) {
	m := Mount{Tmpfs: true, Options: []string{"nodev", "tmpcopyup", "size=1m", "mode=1,noswap"}}
	if got := m.spec("/t", false).Options; !slices.Equal(got, []string{"nodev", "size=1m"}) {
		t.Errorf("runc gets %q", got)
	}
}
