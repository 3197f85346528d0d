package folders

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/mounts"
	"skep/exec/filetree"
	"skep/store/labelspec"
)

// largeFolder returns a folder of 8 MB that cannot be compressed.
func largeFolder(t *testing.T) archive {
	t.Helper()
	a := archive{source: t.TempDir(), top: filetree.Top, timeless: true, skip: isGit}
	random, data := rand.NewChaCha8([32]byte{}), make([]byte, 40_000)
	for i := range 200 {
		_, _ = random.Read(data)
		put(t, filepath.Join(a.source, fmt.Sprint(i/10, "/", i)), data)
	}
	if err := os.Symlink("0/0", filepath.Join(a.source, "link")); err != nil {
		t.Fatal(err)
	}
	return a
}

func TestPack_AnEditSendsLittle(t *testing.T) {
	a, known := largeFolder(t), &mounts.Swarm{Stack: "s", Secrets: map[string]swarm.Secret{}}
	deploy := func() (names []string, sent int) {
		p := newParts(known)
		names, version, err := p.pack(a)
		if err != nil {
			t.Fatal(err)
		}
		p.give(nil, names)
		var joined []byte
		for _, name := range names {
			joined = append(joined, p.packed[name]...)
			sent += len(p.unsent[name])
			known.Secrets[name] = swarm.Secret{Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Labels: p.labels[name]}}}
		}
		listed := a
		listed.top = "."
		if l, _ := listed.list(); l.version != version {
			t.Errorf("the packed files have version %s, and the folder %s", version, l.version)
		}
		if _, err = filetree.ManifestOf(joined, version); err != nil {
			t.Error(err)
		}
		if size := newParts(known).size(names); size != len(joined) {
			t.Errorf("a later deploy takes %d bytes for %d by the label %s", len(joined), size, labelspec.FilesSize)
		}
		return names, sent
	}
	before, all := deploy()
	for _, edited := range []string{"0/0", "0/new", "5/55"} {
		put(t, filepath.Join(a.source, edited), []byte("edited"))
		names, sent := deploy()
		if sent == 0 || sent > all/3 {
			t.Errorf("an edit of %s sends %d of %d bytes", edited, sent, all)
		}
		if slices.Contains(before, names[len(names)-1]) {
			t.Errorf("after an edit of %s the labels are on a part of the earlier tree", edited)
		}
		before = names
	}
}

func TestPartsOf_FillsThePartsOfTheLargestTrees(t *testing.T) {
	var sections []*bytes.Buffer
	for range 2 * mostParts {
		sections = append(sections, bytes.NewBuffer(make([]byte, filetree.PartSize/4)))
	}
	data, err := partsOf(sections)
	if err != nil || len(data) > mostParts/2+2 || len(slices.Concat(data[:len(data)-1]...)) != len(sections)*filetree.PartSize/4 {
		t.Errorf("got %d parts, %v", len(data), err)
	}
}
