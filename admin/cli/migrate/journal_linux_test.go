// SPDX-License-Identifier: Apache-2.0

package migrate

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// openReleased opens the journal that the release b9e15eea wrote for a service with a volume, with
// another phase.
func openReleased(t *testing.T, phase string) (*journal, error) {
	t.Helper()
	text, err := os.ReadFile("testdata/journal-b9e15eea.json")
	dir := t.TempDir()
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "journal.json"), []byte(strings.Replace(string(text), `"moved"`, `"`+phase+`"`, 1)), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return open(dir, "y1ietnxci5txwisgmz5rcctay", "sf1mtugkzwin4q7oa82pvk0l0")
}

func TestOpen_ReadsEveryPhaseOfAReleasedVersion(t *testing.T) {
	for phase, newest := range map[string]string{
		"stopping": "Docker", "placing": "Docker", "starting": "Skep", "moved": "Skep",
		"returning": "Skep", "swapping": "Skep", "restarting": "Docker", "abandoning": "Docker",
	} {
		j, err := openReleased(t, phase)
		if err != nil {
			t.Fatal(err)
		}
		j.close()
		if e := j.find([]string{"db"}); e.stage().newest != newest || !e.Has("db") || e.Volumes[0].Name != "data" || e.Round == "" {
			t.Errorf("%s: got %+v, with the newest data in %s", phase, e, e.stage().newest)
		}
	}
}

func TestOpen_RefusesAPhaseThatItDoesNotKnow(t *testing.T) {
	if _, err := openReleased(t, "melting"); err == nil || !strings.Contains(err.Error(), `db is in the phase "melting"`) {
		t.Errorf("got %v", err)
	}
}
