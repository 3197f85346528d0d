package nodefile

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"skep/admin/api"
	"skep/admin/config"
	"skep/store/errkind"
	"skep/store/plaintext"
)

// draft is the node file as it would be after a change, with the other files that the change brings.
type draft struct {
	// former is the text on the disk.
	former, text []byte
	// files has, by path, the contents of those files that change with it.
	files map[string][]byte
}

func digest(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

func invalid(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}

// draft returns the result of a change. Its text parses.
func (s *Store) draft(c api.NodeFileChange) (d draft, err error) {
	d.former, err = s.Read()
	// A whole text or a rollback is the way to replace a file that cannot be read. A patch needs it.
	if unreadable := err != nil && !errors.Is(err, fs.ErrNotExist); unreadable && c.Patch != nil {
		return d, err
	}
	if c.Base != "" && c.Base != digest(d.former) {
		return d, errkind.Errorf(errdefs.ErrConflict, "the node file has changed since you opened it: run 'skep node-file edit' again")
	}
	history := s.revisions()
	name := cmp.Or(c.Name, s.Name)
	switch {
	case forms(c) != 1:
		err = errors.New("exactly one of Text, Patch and Rollback must be set")
	case c.Text != nil:
		d.text = plaintext.Normalize([]byte(*c.Text))
	case c.Patch != nil:
		d.text, err = config.Patch(d.former, []byte(*c.Patch))
		name = s.Name + " with the patch"
	default:
		d.text, d.files, err = earlier(history, d.former, *c.Rollback)
	}
	var cfg *config.Config
	if err == nil {
		cfg, err = d.reveal(name, history)
	}
	if c.Patch != nil {
		err = inPatch(err, *c.Patch, cmp.Or(c.Name, "the patch"))
	}
	if err == nil {
		err = d.place(s, cfg.Files(), c.Files)
	}
	if err != nil {
		return d, invalid("%v", err)
	}
	return d, nil
}

// forms counts in how many ways a change gives its new file.
func forms(c api.NodeFileChange) (n int) {
	for _, given := range []bool{c.Text != nil, c.Patch != nil, c.Rollback != nil} {
		if given {
			n++
		}
	}
	return n
}

// inPatch returns the problems of a patched file with their places in the patch, if that has them all.
func inPatch(err error, patch, name string) error {
	_, parseErr := config.Parse([]byte(patch), name)
	whole, ok := errors.AsType[*config.Error](err)
	own, has := errors.AsType[*config.Error](parseErr)
	if !ok || !has {
		return err
	}
	own.Problems = slices.DeleteFunc(own.Problems, func(p config.Problem) bool {
		return !slices.ContainsFunc(whole.Problems, func(q config.Problem) bool { return p.Key == q.Key && p.Text == q.Text })
	})
	if len(own.Problems) < len(whole.Problems) {
		return err
	}
	return own
}

// reveal replaces the placeholders, which users get in place of secrets, by the secrets of the present or an
// earlier file, and parses the result. It parses the text before that too, so that errors have the line
// numbers of the text that the operator has edited.
func (d *draft) reveal(name string, history []revision) (*config.Config, error) {
	if _, err := config.Parse(d.text, name); err != nil {
		return nil, err
	}
	known := [][]byte{d.former}
	for _, r := range slices.Backward(history) {
		known = append(known, r.Text)
	}
	var err error
	if d.text, err = config.Reveal(d.text, name, known...); err != nil {
		return nil, err
	}
	return config.Parse(d.text, name)
}

// earlier returns a revision's text, and the files that later revisions replaced. Number 0 is the
// last good revision but the present one.
func earlier(history []revision, present []byte, number int) (text []byte, files map[string][]byte, err error) {
	files = map[string][]byte{}
	for _, r := range slices.Backward(history) {
		asked := r.Number == number
		// The same text with other files beside it, such as certificates, is another revision.
		differs := len(files) > 0 || !bytes.Equal(r.Text, present)
		lastGood := number == 0 && r.Good && differs
		if asked || lastGood {
			return r.Text, files, nil
		}
		maps.Copy(files, r.Replaced)
	}
	return nil, nil, errors.New("no such revision of the node file: see 'skep node-file history'")
}

// place decides which files the change writes. named has the paths that the new node file names, and sent
// the files that came with the request, by their base names. It sets d.files to those that differ from the disk.
func (d *draft) place(s *Store, named []string, sent map[string][]byte) error {
	wanted := map[string][]byte{}
	size := 0
	// A rollback brings earlier files back, but only those that its node file names.
	for _, path := range named {
		if content, ok := d.files[path]; ok {
			wanted[path] = content
		}
	}
	for name, content := range sent {
		paths := slices.DeleteFunc(slices.Clone(named), func(path string) bool { return filepath.Base(path) != name })
		if len(paths) != 1 {
			return invalid("--file %s: the node file must refer to exactly one file of that name, such as %s/%s; it refers to: %s",
				name, config.FilesDir, name, cmp.Or(strings.Join(named, ", "), "none"))
		}
		size += len(content)
		if size > api.MaxNodeFiles {
			return invalid("--file %s: the files total more than %d MiB", name, api.MaxNodeFiles>>20)
		}
		wanted[paths[0]] = content
	}
	d.files = map[string][]byte{}
	for path, content := range wanted {
		if _, err := s.places(path); err != nil {
			return err
		}
		// The history keeps each file that is replaced, so that a rollback can bring it back. A file that
		// the history cannot hold is therefore not replaced.
		info, err := os.Stat(path)
		cannotBeKept := err == nil && (!info.Mode().IsRegular() || info.Size() > api.MaxNodeFiles)
		if cannotBeKept {
			return invalid("cannot replace %s on the node, because it is a directory or a large file; choose another name", path)
		}
		if present, err := os.ReadFile(path); err != nil || !bytes.Equal(present, content) {
			d.files[path] = content
		}
	}
	return nil
}
