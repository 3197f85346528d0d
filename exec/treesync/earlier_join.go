package treesync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"skep/store/durable"
)

// States that were detached from a copy stand on a whole tree of their own (earlier_base.go). If the node later gets
// another copy of the volume, that tree is redundant: the detached states can be differences from the new copy's
// oldest state instead, and so become the beginning of its chain.
//
//	before:  detached states <- tree        states <- copy
//	after:   detached states <------------- states <- copy

// joinDir, in the state directory of a detached tree, holds the state that the tree is being made equal to.
const joinDir = "join"

// Join puts the states of the detached tree past before the copy's state with the note oldest, which must be its first.
// The caller may then delete past. Syncs may go on meanwhile. After a failure or a crash, past still has all of its
// states, and Join can be repeated.
func (d ReplicaDir) Join(ctx context.Context, past ReplicaDir, oldest []byte, room ReplicaRoom) error {
	own := d.Earlier()
	isJoined := func(e Earlier) bool {
		return slices.ContainsFunc(own, func(o Earlier) bool { return bytes.Equal(o.Note, e.Note) })
	}
	if slices.ContainsFunc(past.Earlier(), isJoined) {
		return nil // the caller was interrupted before it had deleted past
	}
	if err := past.advance(ctx, d, oldest, room); err != nil {
		return err
	}
	// The tree as it was is now a state. It repeats the state before it, and has a note that nobody could choose.
	if err := past.Thin(ctx, func([]Earlier) [][]byte { return [][]byte{[]byte(detachedNote)} }); err != nil {
		return err
	}
	joined := false
	err := past.withChain(true, func(older []Earlier, _ []string) error {
		return d.withChain(true, func(chain []Earlier, stray []string) error {
			if joined = len(chain) > 0 && bytes.Equal(chain[0].Note, oldest); !joined {
				return nil
			}
			// The strays of an interrupted join are in the way. Any other may be the state of a sync that is about to
			// commit.
			ofSync := func(dir string) bool { return !strings.HasPrefix(filepath.Base(dir), "-") }
			if err := removeEach(slices.DeleteFunc(stray, ofSync)); err != nil {
				return err
			}
			return linkBefore(chain[0], older)
		})
	})
	if err == nil && !joined {
		return ErrNoState // it has given way for room, or the copy has become the home
	}
	return err
}

// advance makes a detached tree equal to an earlier state of a copy, by a sync that saves what it replaces.
func (d ReplicaDir) advance(ctx context.Context, to ReplicaDir, note []byte, room ReplicaRoom) (err error) {
	present, err := d.Recover()
	if err != nil || bytes.Equal(present, note) {
		return err
	}
	source := d.file(joinDir)
	if err = errors.Join(d.numberLast(), removeAll(source), os.Mkdir(source, 0o700)); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, removeAll(source)) }()
	if err = to.Restore(ctx, note, source, RestoreOptions{Room: room}); err != nil {
		return err
	}
	sending, receiving := net.Pipe()
	sent := make(chan error, 1)
	go func() { // ends with the sync
		defer sending.Close()
		_, err := Send(ctx, sending, source, SendOptions{Source: joinDir, Note: note})
		sent <- err
	}()
	always := &Keeping{GiveWay: room.GiveWay, Needed: func(_, _ Contents) (bool, error) { return true, nil }}
	_, err = Receive(ctx, receiving, string(d), ReceiveOptions{Reserve: room.Reserve, Keep: always})
	return errors.Join(err, receiving.Close(), <-sent)
}

// numberLast gives the last state of a detached tree a number in place of its name, so that a sync can add one.
func (d ReplicaDir) numberLast() error {
	return d.withChain(true, func(chain []Earlier, _ []string) error {
		last := len(chain) - 1
		if last < 0 || filepath.Base(chain[last].dir) != detachedNote {
			return nil
		}
		return os.Rename(chain[last].dir, d.nextDir(chain[:last]))
	})
}

// linkBefore adds states to the chain that begins with first, as hard links to their files. They are strays until the
// last one is complete, so a crash adds all or none.
func linkBefore(first Earlier, older []Earlier) error {
	parent, name := filepath.Split(first.dir)
	// States are in the order of their names, and a dash sorts before any digit.
	dashes := strings.Repeat("-", strings.Count(name, "-")+1)
	for i, e := range older {
		if err := linkState(e.dir, filepath.Join(parent, fmt.Sprintf("%s%016d", dashes, i))); err != nil {
			return err
		}
	}
	return nil
}

// linkState links the index last, because a directory without one is no state.
func linkState(from, to string) error {
	files, err := os.ReadDir(from)
	if err = errors.Join(err, os.Mkdir(to, 0o700)); err != nil {
		return err
	}
	link := func(name string) error { return os.Link(filepath.Join(from, name), filepath.Join(to, name)) }
	for _, f := range files {
		if f.Name() != indexFile {
			err = errors.Join(err, link(f.Name()))
		}
	}
	if err = errors.Join(err, durable.SyncDir(to), durable.SyncDir(filepath.Dir(to))); err != nil {
		return err
	}
	return errors.Join(link(indexFile), durable.SyncDir(to))
}
