package store

import (
	"fmt"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/migration"
	"skep/store/object"
)

// Tx is a set of changes that are made together or not at all. An object that is
// changed or deleted must still be at its Version when the changes are made. A Tx
// must be used from one goroutine.
type Tx struct {
	base    *Snapshot
	changes []pending
	at      map[Key]int // in changes
	expects []expectation
	barrier bool
}

type pending struct {
	op     op
	object object.Object
}

type op string

const (
	opCreate op = "create"
	opUpdate op = "update"
	opDelete op = "delete"
)

// Key names an object.
type Key struct {
	Kind object.Kind
	ID   string
}

// KeyOf returns an object's key.
func KeyOf(o object.Object) Key { return Key{o.Kind(), o.Key()} }

// Begin starts a transaction on the state of s.
func Begin(s *Snapshot) *Tx { return &Tx{base: s, at: map[Key]int{}} }

// Base returns the snapshot that the transaction began with.
func (tx *Tx) Base() *Snapshot { return tx.base }

// Create adds an object. Its version and times are set when it is stored, and so
// is a zero SpecVersion of a service or revision.
func (tx *Tx) Create(o object.Object) { tx.add(opCreate, o) }

// Update replaces the version of the object that o has. A zero SpecVersion of a
// service becomes the new version.
func (tx *Tx) Update(o object.Object) { tx.add(opUpdate, o) }

// Delete removes the version of the object that o has.
func (tx *Tx) Delete(o object.Object) { tx.add(opDelete, o) }

// Depart makes the managers replace the keys that all nodes share. Call it in a
// transaction that removes or demotes a node.
func (tx *Tx) Depart() {
	if c := tx.base.Cluster(); c != nil {
		c = c.Clone().(*object.Cluster)
		c.GossipKeys.Departures++
		c.IPsecKeys.Departures++
		tx.Update(c)
	}
}

// Len returns the number of objects that would change.
func (tx *Tx) Len() int { return len(tx.changes) }

// Barrier makes the transaction go through the log even if it changes nothing. Once it is applied, so are all changes
// that the leader had accepted before, also those whose proposers have timed out.
func (tx *Tx) Barrier() { tx.barrier = true }

// Empty reports whether there is nothing to propose.
func (tx *Tx) Empty() bool { return len(tx.changes) == 0 && !tx.barrier }

// add merges changes of the same object.
func (tx *Tx) add(now op, o object.Object) {
	i, again := tx.at[KeyOf(o)]
	if !again {
		tx.at[KeyOf(o)] = len(tx.changes)
		tx.changes = append(tx.changes, pending{now, o})
		return
	}
	c := &tx.changes[i]
	switch {
	case c.op == opCreate && now == opDelete:
		last := len(tx.changes) - 1
		if i < last {
			tx.changes[i] = tx.changes[last]
			tx.at[KeyOf(tx.changes[i].object)] = i
		}
		tx.changes = tx.changes[:last]
		delete(tx.at, KeyOf(o))
	case c.op == opCreate:
		c.object = o
	case now == opCreate: // after a delete
		panic(fmt.Sprintf("transaction creates %s %s, which it deleted", o.Kind(), o.Key()))
	default:
		c.op, c.object = now, o
	}
}

// Encode returns the transaction as a command for [Store.Apply] that every
// replica can apply. now becomes the time of the objects.
func (tx *Tx) Encode(now time.Time) ([]byte, error) {
	tx.raiseToBase()
	level, err := tx.level()
	if err != nil {
		return nil, err
	}
	return tx.encode(level, now)
}

// EncodeEach returns one command for each change, all with the same index, so that the transaction may be larger than
// [MaxCommand]. They are not atomic: apply them only to a state that nothing else reads, and discard it after an error.
func (tx *Tx) EncodeEach(index uint64, now time.Time) ([]Entry, error) {
	tx.raiseToBase()
	level, err := tx.level()
	if err != nil {
		return nil, err
	}
	entries, expects := make([]Entry, len(tx.changes)), tx.expects
	for i := range tx.changes {
		part := Tx{changes: tx.changes[i : i+1], expects: expects}
		encoded, err := part.encode(level, now)
		if err != nil {
			return nil, err
		}
		entries[i], expects = Entry{index, encoded}, nil // they are about the state before the first change
	}
	return entries, nil
}

func (tx *Tx) encode(level object.Format, now time.Time) (_ []byte, err error) {
	c := command{V: uint(level), Type: commandChange, Time: now, Changes: make([]change, len(tx.changes)), Expects: tx.expects}
	for i, p := range tx.changes {
		d := change{Op: p.op, Kind: p.object.Kind(), Version: p.object.Metadata().Version.Index}
		switch p.op {
		case opDelete:
			d.ID = p.object.Key()
		case opCreate:
			d.Version = 0
			fallthrough
		default:
			if d.Object, err = encodeObject(migration.Lower(p.object, level)); err != nil {
				return nil, err
			}
		}
		c.Changes[i] = d
	}
	b, err := object.Encode(&c)
	if err != nil {
		return nil, fmt.Errorf("encode transaction: %w", err)
	}
	if err := Check(b); err != nil {
		return nil, tx.blame(c, err)
	}
	return b, nil
}

// encodeObject omits the version and times, which Apply sets.
func encodeObject(o object.Object) ([]byte, error) {
	bare := kindByName[o.Kind()].shallowCopy(o)
	*bare.Metadata() = swarm.Meta{}
	b, err := object.Encode(bare)
	if err != nil {
		return nil, fmt.Errorf("encode %s %s: %w", o.Kind(), o.Key(), err)
	}
	return b, nil
}
