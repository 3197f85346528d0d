package folders

import (
	"errors"
	"fmt"
	"maps"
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

// secretStore stands for a swarm that gets the parts of a folder.
type secretStore struct {
	*mounts.Swarm
	data map[string][]byte
}

func newSecretStore(t *testing.T) secretStore {
	t.Helper()
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	return secretStore{&mounts.Swarm{Stack: "s", Secrets: map[string]swarm.Secret{}}, map[string][]byte{}}
}

// deploy packs a folder, and checks that the swarm then has it. It returns how many bytes it has compressed and sent.
func (s secretStore) deploy(t *testing.T, a archive) (names []string, compressed, sent int) {
	t.Helper()
	p := newParts(s.Swarm)
	names, version, err := p.pack(a)
	if err != nil {
		t.Fatal(err)
	}
	p.give(nil, names)
	maps.Copy(s.data, p.unsent)
	var joined []byte
	for _, name := range names {
		joined = append(joined, s.data[name]...)
		compressed += len(p.packed[name].data)
		sent += len(p.unsent[name])
		s.Secrets[name] = swarm.Secret{ID: name, Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Labels: p.labels[name]}}}
	}
	if fresh, _, _, _ := a.pack("s", nil); !slices.EqualFunc(fresh, names, func(p part, name string) bool { return p.Name == name }) {
		t.Error("a computer without a cache sends other parts")
	}
	a.top = "."
	if l, _ := a.list(); l.version != version {
		t.Errorf("the packed files have version %s, and the folder %s", version, l.version)
	}
	if _, err = filetree.ScanTree(joined, version, nil, nil); err != nil {
		t.Error(err)
	}
	if size := newParts(s.Swarm).size(names); size != len(joined) {
		t.Errorf("a later deploy takes %d bytes for %d by the label %s", len(joined), size, labelspec.FilesSize)
	}
	return names, compressed, sent
}

func TestPack_AnEditCompressesAndSendsLittle(t *testing.T) {
	a, s := largeFolder(t), newSecretStore(t)
	before, _, all := s.deploy(t, a)
	in := func(name string) string { return filepath.Join(a.source, name) }
	for name, edit := range map[string]func() error{
		"the first file":    func() error { return os.WriteFile(in("0/0"), []byte("edited"), 0o644) },
		"a new file":        func() error { return os.WriteFile(in("0/new"), []byte("edited"), 0o644) },
		"the same size":     func() error { return os.WriteFile(in("5/55"), make([]byte, 40_000), 0o644) },
		"a group's rights":  func() error { return os.Chmod(in("6/66"), 0o664) },
		"a directory":       func() error { return os.Mkdir(in("7/empty"), 0o755) },
		"a new name":        func() error { return os.Rename(in("8/88"), in("8/88a")) },
		"the link's target": func() error { return errors.Join(os.Remove(in("link")), os.Symlink("0/1", in("link"))) },
		"the rules of git":  func() error { a.ignore = &filetree.Ignore{Folder: "app"}; return nil },
	} {
		if err := edit(); err != nil {
			t.Fatal(err)
		}
		names, compressed, sent := s.deploy(t, a)
		if sent == 0 || compressed > all/3 {
			t.Errorf("an edit of %s compresses %d and sends %d of %d bytes", name, compressed, sent, all)
		}
		if slices.Contains(before, names[len(names)-1]) {
			t.Errorf("after an edit of %s the labels are on a part of the earlier tree", name)
		}
		before = names
	}
}

func TestPack_DoesNotDependOnTheCache(t *testing.T) {
	a, s := largeFolder(t), newSecretStore(t)
	names, _, _ := s.deploy(t, a)
	delete(s.Secrets, names[1])
	delete(s.data, names[1])
	if _, _, sent := s.deploy(t, a); sent == 0 {
		t.Error("a part that the swarm has removed is not sent again")
	}
	put(t, sectionsFile("s", a.source), []byte(`{"cut`))
	s.deploy(t, a)
	t.Setenv("XDG_CACHE_HOME", filepath.Join(a.source, "0/0")) // no directory
	s.deploy(t, a)
}

func TestFinishParts_FillsThePartsOfTheLargestTrees(t *testing.T) {
	sections := slices.Repeat(cutParts("s", make([]byte, filetree.PartSize/4)), 2*mostParts)
	all, err := finishParts("s", sections)
	size := 0
	for _, p := range all[:len(all)-1] {
		size += len(p.data)
	}
	if err != nil || len(all) > mostParts/2+2 || size != len(sections)*filetree.PartSize/4 {
		t.Errorf("got %d bytes in %d parts, %v", size, len(all), err)
	}
}
