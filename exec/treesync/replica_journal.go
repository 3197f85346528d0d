package treesync

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"skep/exec/fstree"
)

const journalVersion = 1

type journalHeader struct {
	Version int
	Key     [KeySize]byte
	Note    []byte
}

// journal collects the changes to a whole copy. Nothing may be in it that cannot be applied,
// since there is no way back after the commit.
type journal struct {
	*RecordFile

	hasher Hasher
	// trial is in the scratch directory.
	trial *fstree.Root
	bytes int64
}

func (s *Sync) newJournal(header journalHeader, hasher Hasher) (*journal, error) {
	file, err := s.create(journalFile)
	if err != nil {
		return nil, err
	}
	data, err := json.Marshal(header)
	if err != nil {
		return nil, err
	}
	trial, err := fstree.OpenRoot(s.dir.scratch(""))
	if err != nil {
		return nil, err
	}
	s.closers = append(s.closers, trial.Close)
	return &journal{RecordFile: file, hasher: hasher, trial: trial}, file.Put(&Record{Kind: KindHeader, Data: data})
}

// Put checks a change and notes it.
func (j *journal) Put(r *Record) error {
	if r.Kind == KindData && !bytes.Equal(j.hasher.Append(nil, r.Offset, r.Data), r.Sum) {
		return fmt.Errorf("%w: a block has a wrong checksum", ErrRecordDamaged)
	}
	if r.Kind == KindCreate || r.Kind == KindUpdate {
		if err := j.try(*r.Entry); err != nil {
			return fmt.Errorf("the copy cannot store %.300q: %w", r.Entry.Path, err)
		}
	}
	j.bytes += int64(len(r.Data))
	return j.RecordFile.Put(r)
}

// try makes a file like e, if it has something that one file system stores and another does not.
func (j *journal) try(e fstree.Entry) error {
	ordinary := e.IsDir() || e.IsRegular()
	needsNoFeature := len(e.Xattrs) == 0 && e.Size < 1<<32
	if needsNoFeature && ordinary {
		return nil
	}
	e.Path = "trial"
	node, err := j.trial.Create(&e)
	if err != nil {
		return err
	}
	defer node.Close()
	return errors.Join(node.Resize(e.Size), node.SetMetadata(&e))
}

func readJournal(file *os.File) (header journalHeader, rest *RecordReader, err error) {
	rest = ReadRecordFile(file)
	first, err := rest.Next()
	switch {
	case err != nil:
	case first.Kind != KindHeader || json.Unmarshal(first.Data, &header) != nil:
		err = first.Unexpected()
	case header.Version != journalVersion:
		err = fmt.Errorf("%s was written by a newer version of Skep", file.Name())
	}
	return header, rest, err
}

// replay applies the journal, if there is one. It calls seal, if that is set, before it flushes the data to disk.
func (d ReplicaDir) replay(seal func() error) error {
	file, err := os.Open(d.file(journalFile))
	if err != nil {
		return unlessMissing(err)
	}
	defer file.Close()
	// This also makes the journal's name durable, before the first change.
	if err = d.drop(manifestFile); err != nil {
		return err
	}
	err = d.applyJournal(file, seal)
	if errors.Is(err, ErrRecordDamaged) {
		// Nobody knows what the data is now. The next sync compares all of it.
		if dropErr := d.drop(noteFile); dropErr != nil {
			return errors.Join(err, dropErr)
		}
		return errors.Join(fmt.Errorf("the copy in %s is no longer consistent: %w", d, err), d.drop(journalFile))
	}
	if err != nil {
		return err
	}
	return d.drop(journalFile)
}

func (d ReplicaDir) applyJournal(file *os.File, seal func() error) error {
	header, changes, err := readJournal(file)
	if err != nil {
		return err
	}
	hasher, err := NewHasher(header.Key)
	if err != nil {
		return err
	}
	applier, err := NewApplier(string(d), hasher)
	if err != nil {
		return err
	}
	defer applier.Close()
	if err = EachRecord(changes.Next, applier.Put); err != nil {
		return err
	}
	if err = applier.Finish(); err != nil {
		return err
	}
	if seal == nil {
		seal = d.prepare
	}
	if err = seal(); err != nil {
		return err
	}
	return d.publish(applier.tree, header.Note)
}
