package labelspec_test

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

func TestRename_GivesAValidNameThatOfRecognizes(t *testing.T) {
	for _, name := range []string{"a", "key.v2", strings.Repeat("n", 64)} {
		was := swarm.Annotations{Name: name, Labels: map[string]string{labelspec.Stack: "app", "own": "kept"}}
		is := labelspec.RenameFormer(was, 123456)
		if labelspec.FormerOf(was) != "" || labelspec.FormerOf(is) != name || len(is.Name) > 64 || len(is.Labels) != 2 || is.Labels["own"] == "" || len(was.Labels) != 2 {
			t.Errorf("%+v became %+v", was, is)
		}
	}
}

// Such objects are deleted, so a label that a user once set is not enough.
func TestOf_NeedsTheNameToo(t *testing.T) {
	for _, name := range []string{"key", "key.v", "key.vx", "other.v1", ".v1"} {
		if got := labelspec.FormerOf(swarm.Annotations{Name: name, Labels: map[string]string{labelspec.Former: "key"}}); got != "" {
			t.Errorf("%s is a version of %s", name, got)
		}
	}
}
