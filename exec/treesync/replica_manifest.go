package treesync

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"skep/exec/fstree"
)

// manifestFormat begins the header of a manifest, before the identity of the source.
const manifestFormat = "1 "

// manifest reads the stamps of the last sync. It only saves work, so one that is missing,
// damaged or of another source knows nothing.
type manifest struct {
	file   *os.File
	reader *RecordReader
	next   *Record
	// state is the snapshot that the last sync has brought, if it came from a mirror.
	state state
}

func (s *Sync) openManifest() *manifest {
	if s.Only != nil {
		return &manifest{}
	}
	m := s.dir.openManifest(s.Source)
	s.closers = append(s.closers, m.close)
	return m
}

func (d ReplicaDir) openManifest(source string) *manifest {
	file, err := os.Open(d.file(manifestFile))
	if err != nil {
		return &manifest{}
	}
	m := &manifest{file: file, reader: ReadRecordFile(file)}
	if header, headerErr := m.reader.Next(); headerErr == nil && string(header.Data) == manifestFormat+source {
		_ = json.Unmarshal(header.Sum, &m.state) // A stored manifest may have none.
		m.advance()
	}
	return m
}

func (m *manifest) close() {
	if m.file != nil {
		_ = m.file.Close() // it was only read
	}
}

func (m *manifest) advance() {
	next, err := m.reader.Next()
	if m.next = next; err != nil || next.Kind != KindKeep {
		m.next = nil
	}
}

// find takes paths in the order of a walk.
func (m *manifest) find(path string) *Record {
	for m.next != nil && fstree.Compare(m.next.Entry.Path, path) < 0 {
		m.advance()
	}
	if m.next == nil || m.next.Entry.Path != path {
		return nil
	}
	return m.next
}

// seal walks the copy beside the entries that it should have now, and writes the next manifest
// into the scratch directory. Unless the sync is live, any difference is an error.
func (s *Sync) seal() error {
	tree, err := fstree.OpenRoot(string(s.dir))
	if err != nil {
		return err
	}
	defer tree.Close()
	out, err := s.create(manifestFile)
	if err != nil {
		return err
	}
	brought, err := json.Marshal(s.state)
	if err != nil {
		return err
	}
	if err = out.Put(&Record{Kind: KindHeader, Sum: brought, Data: []byte(manifestFormat + s.Source)}); err != nil {
		return err
	}
	sl := &sealer{walker: tree.Walk(), out: out, live: s.Live, ofMirror: s.state != state{}}
	if err = sl.advance(); err != nil {
		return err
	}
	if err = EachRecord(s.done.Read().Next, sl.add); err != nil {
		return err
	}
	if sl.local != nil && !s.Live {
		return differs(sl.local.Path)
	}
	return out.End()
}

type sealer struct {
	walker *fstree.Walker
	local  *fstree.Entry
	out    Sink
	live   bool
	// ofMirror says that the next sync may send only the changes of a file, whose copy must be untouched then.
	ofMirror bool
}

func (s *sealer) advance() (err error) {
	if s.local, err = s.walker.Next(); errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (s *sealer) add(done *Record) error {
	e, local := done.Entry, s.local
	present := local != nil && local.Path == e.Path
	sameLink := present && local.Link == e.Link
	right := sameLink && (e.Link != "" || alike(e, local))
	if !right && !s.live {
		return differs(e.Path)
	}
	if !done.Flag {
		e.Stamp = fstree.Stamp{} // It matches no file.
	}
	if useful := !e.IsDir() && (done.Flag || s.ofMirror); right && useful {
		if err := s.out.Put(&Record{Kind: KindKeep, Entry: e, Local: local.Stamp}); err != nil {
			return err
		}
	}
	if !present {
		return nil
	}
	return s.advance()
}

func differs(path string) error {
	return fmt.Errorf("%w: the copy differs from its source at %.300q", ErrRecordDamaged, path)
}
