package folders

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/durable"
)

// A part is named after its compressed bytes, and to compress takes most of a deploy's time. So the user's cache has
// the names that the sections of a large path have got the last time. The swarm cannot keep that record: whoever may
// label a secret could then put other files into an admin's deploy.

// sentSections has the parts of an archive's sections, by [section.key].
type sentSections map[string][]part

// sectionsFile returns the cache's file for a path of a stack, or "" if the user has no cache.
func sectionsFile(stack, source string) string {
	dir, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return filepath.Join(dir, "skep", "sections", fmt.Sprintf("%.16x", sha256.Sum256([]byte(stack+"\n"+source))))
}

// readSections returns the sections in a file of the cache whose parts all exist.
func readSections(file string, existing map[string]swarm.Secret) (sent sentSections) {
	text, _ := os.ReadFile(file) // without it, all is compressed
	if json.Unmarshal(text, &sent) != nil {
		return nil
	}
	isMissing := func(p part) bool { return existing[p.Name].ID == "" }
	maps.DeleteFunc(sent, func(_ string, all []part) bool { return len(all) == 0 || slices.ContainsFunc(all, isMissing) })
	return sent
}

// write stores the sections, if it can. A file that two deploys write at once is at worst invalid.
func (s sentSections) write(file string) {
	text, err := json.Marshal(s)
	if err == nil && len(s) > 0 && file != "" && os.MkdirAll(filepath.Dir(file), 0o700) == nil {
		_ = durable.ReplaceVolatile(file, text)
	}
}
