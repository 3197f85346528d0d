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

// manifest reads the stamps of the last round. It only saves work, so one that is missing,
// damaged or of another source knows nothing.
type manifest struct {
	file   *os.File
	reader *RecordReader
	next   *Record
	// state is the snapshot that the last round has brought, if it came from a mirror.
	state state
}

func (r *Round) openManifest() *manifest {
	if r.Only != nil {
		return &manifest{}
	}
	m := r.dir.openManifest(r.Source)
	r.closers = append(r.closers, m.close)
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
	brought, err := json.Marshal(r.state)
	if err != nil {
		return err
	}
	if err = out.Put(&Record{Kind: KindHeader, Sum: brought, Data: []byte(manifestFormat + r.Source)}); err != nil {
		return err
	}
	s := &sealer{walker: tree.Walk(), out: out, live: r.Live, ofMirror: r.state != state{}}
	if err = s.advance(); err != nil {
		return err
	}
	if err = EachRecord(r.done.Read().Next, s.add); err != nil {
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
	out    Sink
	live   bool
	// ofMirror says that the next round may send only the changes of a file, whose copy must be untouched then.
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
