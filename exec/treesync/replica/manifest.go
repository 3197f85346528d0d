package replica

import (
	"errors"
	"fmt"
	"io"
	"os"

	"skep/exec/treesync/fstree"
	"skep/exec/treesync/record"
)

// manifestFormat begins the header of a manifest, before the identity of the source.
const manifestFormat = "1 "

// manifest reads the stamps of the last round. It only saves work, so one that is missing,
// damaged or of another source knows nothing.
type manifest struct {
	reader *record.Reader
	next   *record.Record
}

func (r *Round) openManifest() *manifest {
	file, err := os.Open(r.dir.file(manifestFile))
	if err != nil {
		return &manifest{}
	}
	r.closers = append(r.closers, func() { _ = file.Close() })
	m := &manifest{reader: record.ReadFile(file)}
	if header, headerErr := m.reader.Next(); headerErr == nil && string(header.Data) == manifestFormat+r.Source {
		m.advance()
	}
	return m
}

func (m *manifest) advance() {
	next, err := m.reader.Next()
	if m.next = next; err != nil || next.Kind != record.Keep {
		m.next = nil
	}
}

// find takes paths in the order of a walk.
func (m *manifest) find(path string) *record.Record {
	for m.next != nil && fstree.Compare(m.next.Entry.Path, path) < 0 {
		m.advance()
	}
	if m.next == nil || m.next.Entry.Path != path {
		return nil
	}
	return m.next
}

// seal walks the copy beside the entries that it should have now, and writes the next manifest
// into the scratch directory. Unless the round is live, any difference is an error.
func (r *Round) seal() error {
	tree, err := fstree.OpenRoot(string(r.dir))
	if err != nil {
		return err
	}
	defer tree.Close()
	out, err := r.create(manifestFile)
	if err != nil {
		return err
	}
	if err = out.Put(&record.Record{Kind: record.Header, Data: []byte(manifestFormat + r.Source)}); err != nil {
		return err
	}
	s := &sealer{walker: tree.Walk(), out: out, live: r.Live}
	if err = s.advance(); err != nil {
		return err
	}
	if err = record.Each(r.done.Read().Next, s.add); err != nil {
		return err
	}
	if s.local != nil && !r.Live {
		return differs(s.local.Path)
	}
	return out.End()
}

type sealer struct {
	walker *fstree.Walker
	local  *fstree.Entry
	out    record.Sink
	live   bool
}

func (s *sealer) advance() (err error) {
	if s.local, err = s.walker.Next(); errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (s *sealer) add(done *record.Record) error {
	e, local := done.Entry, s.local
	present := local != nil && local.Path == e.Path
	right := present && local.Link == e.Link && (e.Link != "" || alike(e, local))
	if !right && !s.live {
		return differs(e.Path)
	}
	if right && done.Flag && !e.IsDir() {
		if err := s.out.Put(&record.Record{Kind: record.Keep, Entry: e, Local: local.Stamp}); err != nil {
			return err
		}
	}
	if !present {
		return nil
	}
	return s.advance()
}

func differs(path string) error {
	return fmt.Errorf("%w: the copy differs from its source at %.300q", record.ErrDamaged, path)
}
