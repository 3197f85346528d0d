package treesync

import (
	"errors"
	"os"

	"skep/exec/fstree"
	"skep/store/durable"
)

// A partial base (earlier_base_partial.go) has a list in place of a note. Its header is the note. It then has a record
// for each file that may be left out, in the order of a walk, with the file's entry in the copy. Any other file has its
// content in the base.

// listFile, in the state directory of a base, is that list. It is void if the base has a note.
const listFile = "list"

// The kinds of the records in a list.
const (
	// fileSaved has its content in the base.
	fileSaved = KindKeep
	// fileIdle has a placeholder, whose content is undefined.
	fileIdle = KindRemove
	// fileChanging has a placeholder, too, but should be saved.
	fileChanging = KindCreate
)

// baseList reads a list.
type baseList struct {
	file   *os.File
	reader *RecordReader
	note   []byte
}

// openList opens the list of a base.
func (d ReplicaDir) openList() (*baseList, error) {
	file, err := os.Open(d.file(listFile))
	if err != nil {
		return nil, err
	}
	l := &baseList{file: file, reader: ReadRecordFile(file)}
	header, err := l.reader.Next()
	if err != nil {
		l.close()
		return nil, err
	}
	l.note = append([]byte(nil), header.Data...)
	return l, nil
}

func (l *baseList) close() { _ = l.file.Close() } // it was only read

// eachListed visits the records of a base's list, and returns its note.
func (d ReplicaDir) eachListed(visit func(*Record) error) (note []byte, err error) {
	l, err := d.openList()
	if err != nil {
		return nil, err
	}
	defer l.close()
	return l.note, EachRecord(l.reader.Next, visit)
}

// writeList replaces the list of a base with what write puts. write must flush its changes of the base to disk.
func (d ReplicaDir) writeList(note []byte, room ReplicaRoom, write func(Sink) error) error {
	if err := d.prepare(); err != nil {
		return err
	}
	list, err := CreateRecordFile(d.scratch(listFile), room.Spend)
	if err != nil {
		return err
	}
	defer list.Close()
	if err = list.Put(&Record{Kind: KindHeader, Data: note}); err != nil {
		return err
	}
	if err = write(list); err != nil {
		return err
	}
	if err = errors.Join(list.End(), list.Sync()); err != nil {
		return err
	}
	return errors.Join(d.promote(listFile), durable.SyncDir(d.State()))
}

// listRecord returns the record of a file in a list.
func listRecord(kind Kind, e *fstree.Entry) *Record {
	return &Record{Kind: kind, Entry: &fstree.Entry{Path: e.Path, Mode: e.Mode, Size: e.Size, Used: e.Used, Stamp: e.Stamp}}
}

// BaseState describes the base of a copy.
type BaseState struct {
	// Note names a version of the copy, and is empty if there is no base.
	Note []byte
	// Complete says that the base leaves out nothing, not even new files.
	Complete bool
	// Changing is the bytes that are missing of the files that change, and Idle those of the others.
	Changing, Idle int64
}

// BaseState reads the state of the copy's base.
func (d ReplicaDir) BaseState() (BaseState, error) { return d.Base().asBase() }

func (d ReplicaDir) asBase() (s BaseState, err error) {
	if s.Note, err = d.Note(); err != nil || len(s.Note) > 0 {
		s.Complete = err == nil
		return s, err
	}
	s.Note, err = d.eachListed(func(r *Record) error {
		if r.Kind == fileChanging {
			s.Changing += r.Entry.Used
		}
		if r.Kind == fileIdle {
			s.Idle += r.Entry.Used
		}
		return nil
	})
	return s, unlessMissing(err)
}
