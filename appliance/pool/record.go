package pool

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"

	"skep/store"
	"skep/store/object"
)

// maxRecord limits a record's request, in bytes.
const maxRecord = 512 << 10

// instance is a container on a node, by their IDs.
type instance = object.Instance

func at(node, container string) instance { return instance{Node: node, Container: container} }

// record is a copy of a container's record that may be changed. Its ID is the container's idLabel.
type record object.PoolContainer

// recordOf returns nil for nil. The copy shares the request and the labels, which stay as they are.
func recordOf(stored *object.PoolContainer) *record {
	if stored == nil {
		return nil
	}
	rec := record(*stored)
	rec.Replaced = slices.Clone(rec.Replaced)
	return &rec
}

// save writes a record if it has changed or is to leave its config, and deletes one that has no
// containers left. It fails if the record was written since it was read.
func (rec *record) save(ctx context.Context, s store.Proposer) error {
	state, next := s.Snapshot(), new(object.PoolContainer(*rec))
	if len(next.Replaced) == 0 {
		next.Replaced = nil // as it is read
	}
	tx := store.Begin(state)
	switch {
	case rec.Current == instance{} && len(rec.Replaced) == 0:
		store.DeletePoolRecord(tx, next)
	case reflect.DeepEqual(next, state.PoolRecord(rec.ID)) && !state.PoolRecordMoves(rec.ID):
		return nil
	default:
		store.PutPoolRecord(tx, next)
	}
	_, err := s.Propose(ctx, tx)
	return err
}

// observe updates a record from the inventory of its current node. The inventory must be newer
// than the record.
func (rec *record) observe(inv inventory) {
	i := slices.IndexFunc(inv.Containers, func(c containerInfo) bool { return c.ID == rec.Current.Container })
	if i < 0 {
		rec.Current, rec.Running, rec.Starting = instance{}, false, false
		return
	}
	c := inv.Containers[i]
	rec.Starting = rec.Starting && !c.started() && !c.ended()
	rec.Name, rec.Running = strings.ToValidUTF8(c.Name[:min(len(c.Name), 255)], ""), c.started() || rec.Starting
}

func (p *Pool) addRecord(ctx context.Context, rec *record) error {
	if len(rec.Request) > maxRecord {
		return invalid("its settings are larger than %d bytes", maxRecord)
	}
	s, err := p.api.Swarm.Store(ctx)
	if err != nil {
		return err
	}
	return rec.save(ctx, s)
}

// refreshRecord updates the record of a container that a client has changed.
func (p *Pool) refreshRecord(ctx context.Context, c located) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	for {
		s, err := p.api.Swarm.Store(ctx)
		if err != nil {
			return err
		}
		rec := recordOf(s.Snapshot().PoolRecord(c.Labels[idLabel]))
		if rec == nil || rec.Current != at(c.node.ID, c.ID) {
			return nil
		}
		h := p.surveyContainers(ctx, []*object.Node{c.node}, c.ID)[0]
		if h.err != nil {
			return h.err
		}
		rec.Starting = false
		rec.observe(h.value)
		if err = rec.save(ctx, s); !errors.Is(err, store.ErrSequence) {
			return err
		}
	}
}
