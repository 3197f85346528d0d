package builder_test

import (
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/moby/moby/api/types/build"

	"skep/exec/buildspec"
	"skep/exec/taskerr"
)

const withMount = "\nRUN --mount=type=cache,target=/c "

func (s step) command() string { return s.Cmd[len(s.Cmd)-1] }

func (s step) cachedFile() string { return s.HostConfig.Mounts[0].Source + "/file" }

func TestBuild_RefillsAMountThatALaterStepNeeds(t *testing.T) {
	b := newFixture(t)
	var ran []string
	b.runs.run = func(s step) error {
		ran = append(ran, s.command())
		if s.command() == "fetch" {
			return os.WriteFile(s.cachedFile(), nil, 0o600)
		}
		if _, err := os.Stat(s.cachedFile()); err != nil || s.command() == "broken" {
			return &taskerr.ExitError{Code: 1}
		}
		return nil
	}
	install := func(version string) bool {
		return strings.HasPrefix(b.build(t, "Dockerfile", "FROM scratch"+withMount+"fetch"+withMount+version), "{")
	}
	install("1")
	_, err := b.PruneCache(t.Context(), buildspec.Prune{Keep: func(r build.CacheRecord) bool { return r.Type == "regular" }})
	if err != nil || !install("2") || install("broken") {
		t.Errorf("a build has the wrong outcome; the prune: %v", err)
	}
	if want := []string{"fetch", "1", "2", "fetch", "2", "broken"}; !slices.Equal(ran, want) {
		t.Errorf("ran %q, want %q", ran, want)
	}
}

func TestBuilds_ThatShareAMountEmptyItTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, diskFills := newFixture(t), make(chan struct{})
		b.runs.run = func(s step) error {
			if s.command() == "fill" {
				return os.WriteFile(s.cachedFile(), make([]byte, 17<<20), 0o600)
			}
			if _, err := os.Stat(s.cachedFile()); err == nil {
				<-diskFills
				return syscall.ENOSPC
			}
			return nil
		}
		b.build(t, "Dockerfile", "FROM scratch"+withMount+"fill")
		var builds sync.WaitGroup
		for _, name := range []string{"x", "y", "z"} {
			own := *b
			builds.Go(func() {
				if got := own.build(t, "Dockerfile", "FROM scratch"+withMount+name); !strings.HasPrefix(got, "{") {
					t.Errorf("build %s: %s", name, got)
				}
			})
		}
		for range 3 {
			synctest.Wait()
			diskFills <- struct{}{}
		}
		close(diskFills)
		builds.Wait()
	})
}
