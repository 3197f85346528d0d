package swarmtest

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/nodetest/scripttest"
	"skep/store/needs"
)

// A change that breaks users' scripts usually edits the tests that would have shown it. So the scripts of the last
// release also run as that release had them, and each line that no longer holds needs a reason in this file.
const scriptDifferences = "testdata/released/scripts.txt"

// TestReleasedScripts runs the last release's own scripts against today's binary. Without -all-releases it runs only
// those that no test of today covers line by line, and that .ci/nightly-only does not list. It never runs those that
// start nodes of a still earlier release, which are refused.
func TestReleasedScripts(t *testing.T) {
	t.Parallel()
	binary, docker := nodeBinary(t), dockerCLI(t)
	released := releasedScripts(t)
	for _, d := range readDifferences(t) {
		if n := strings.Count(released[d.script], d.before); n != 1 {
			t.Fatalf("%s: the released %s has these lines %d times, not once:\n%s", scriptDifferences, d.script, n, d.before)
		}
		released[d.script] = strings.Replace(released[d.script], d.before, d.after, 1)
	}
	slow := contentOf(t, "../../../.ci/nightly-only")
	for group, run := range map[string]func(t *testing.T, dir, binary, docker string){".": scripttest.Scripts, "swarm": scripttest.SwarmScripts} {
		dir := t.TempDir()
		isEmpty := true
		for name, text := range released {
			today, _ := os.ReadFile(filepath.Join("testdata", name)) // a script that was deleted covers nothing
			isSlow := strings.Contains(slow, "Scripts/"+strings.TrimSuffix(path.Base(name), ".txtar")+"\n")
			isLeftOut := strings.Contains(text, "\nreleased ") || !*allReleases && (isSlow || hasAllLines(withoutDefaults(string(today)), withoutDefaults(text)))
			if path.Dir(name) != group || isLeftOut {
				continue
			}
			if err := os.WriteFile(filepath.Join(dir, path.Base(name)), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			isEmpty = false
		}
		if !isEmpty {
			// Both groups have a script called volumes, and subtests need different names.
			t.Run(path.Base("testdata/"+strings.TrimPrefix(group, ".")), func(t *testing.T) {
				t.Parallel()
				run(t, dir, binary, docker)
			})
		}
	}
}

// releasedScripts returns the scripts of the last release, by their paths below testdata.
func releasedScripts(t *testing.T) map[string]string {
	t.Helper()
	git := exec.CommandContext(t.Context(), "git", "archive", nodetest.PreviousRelease, "testdata")
	archive, err := git.Output()
	if err != nil {
		needs.Missing(t, "the checkout lacks the released commit %s: git fetch --unshallow", nodetest.PreviousRelease)
	}
	scripts := map[string]string{}
	for files := tar.NewReader(bytes.NewReader(archive)); ; {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			return scripts
		}
		text, readErr := io.ReadAll(files)
		if err = errors.Join(err, readErr); err != nil {
			t.Fatal(err)
		}
		if path.Ext(header.Name) == ".txtar" {
			scripts[strings.TrimPrefix(header.Name, "testdata/")] = string(text)
		}
	}
}

var defaultOfDeploy = regexp.MustCompile(`stack deploy (--atomic|--detach=false) `)

// withoutDefaults removes the options of skep stack deploy that only name its defaults.
func withoutDefaults(script string) string {
	return defaultOfDeploy.ReplaceAllString(script, "stack deploy ")
}

// hasAllLines reports whether text has the lines of part in the same order, apart from comments.
func hasAllLines(text, part string) bool {
	rest := "\n" + text
	for line := range strings.Lines(part) {
		if strings.HasPrefix(line, "#") || line == "\n" {
			continue
		}
		_, after, found := strings.Cut(rest, "\n"+line)
		if !found {
			return false
		}
		rest = "\n" + after
	}
	return true
}

// difference is a block of [scriptDifferences]. before and after start and end with a line break.
type difference struct{ script, before, after string }

func readDifferences(t *testing.T) (all []difference) {
	t.Helper()
	for line := range strings.Lines(contentOf(t, scriptDifferences)) {
		script, reason, _ := strings.Cut(line, ": ")
		hasReason := strings.HasPrefix(reason, "corrected: ") || strings.HasPrefix(reason, "reworded: ")
		switch {
		case line == "\n" || line[0] == '#':
		case line[0] == '-' && len(all) > 0:
			all[len(all)-1].before += line[1:]
		case line[0] == '+' && len(all) > 0:
			all[len(all)-1].after += line[1:]
		case hasReason:
			all = append(all, difference{script: script, before: "\n", after: "\n"})
		default:
			t.Fatalf("%s: %q; want 'SCRIPT: corrected: WHY' or 'SCRIPT: reworded: WHAT', and then lines with - and +", scriptDifferences, line)
		}
	}
	return all
}

func contentOf(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
