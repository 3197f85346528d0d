package poolapi

import (
	"context"
	"errors"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/object"
)

// maxRecord limits a record's request, in bytes.
const maxRecord = 512 << 10

// Record is a copy of a container's record that may be changed. Its ID is the container's IDLabel.
type Record object.PoolContainer

// RecordOf returns nil for nil. The copy shares the request and the labels, which stay as they are.
func RecordOf(stored *object.PoolContainer) *Record {
	if stored == nil {
		return nil
	}
	rec := Record(*stored)
	rec.Replaced = slices.Clone(rec.Replaced)
	return &rec
}

// Save writes a record if it has changed, and deletes one that has no
// containers left. It fails if the record was written since it was read.
func (rec *Record) Save(ctx context.Context, s store.Proposer) error {
	state, next := s.Snapshot(), new(object.PoolContainer(*rec))
	if len(next.Replaced) == 0 {
		next.Replaced = nil // as it is read
	}
	stored, _ := state.PoolContainers.Get(rec.ID)
	tx := store.Begin(state)
	switch {
	case rec.Current == object.Instance{} && len(rec.Replaced) == 0:
		tx.Delete(next)
	case reflect.DeepEqual(next, stored):
		return nil
	case next.Version.Index == 0:
		tx.Create(next)
	default:
		tx.Update(next)
	}
	_, err := s.Propose(ctx, tx)
	return err
}

// Observe updates a record from the inventory of its current node. The inventory must be newer
// than the record.
func (rec *Record) Observe(inv Inventory) {
	i := slices.IndexFunc(inv.Containers, func(c ContainerInfo) bool { return c.ID == rec.Current.Container })
	if i < 0 {
		rec.Current, rec.Running, rec.Starting = object.Instance{}, false, false
		return
	}
	c := inv.Containers[i]
	rec.Starting = rec.Starting && !c.Started() && !c.Ended()
	rec.Name, rec.Running = strings.ToValidUTF8(c.Name[:min(len(c.Name), 255)], ""), c.Started() || rec.Starting
}

func (p *API) addRecord(ctx context.Context, rec *Record) error {
	if len(rec.Request) > maxRecord {
		return httpapi.Invalid("the container's settings are larger than %d bytes", maxRecord)
	}
	s, err := p.cfg.Swarm.Store(ctx)
	if err != nil {
		return err
	}
	return rec.Save(ctx, s)
}

// refreshRecord updates the record of a container that a client has changed.
func (p *API) refreshRecord(ctx context.Context, c Located) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	for {
		s, err := p.cfg.Swarm.Store(ctx)
		if err != nil {
			return err
		}
		stored, _ := s.Snapshot().PoolContainers.Get(c.Labels[IDLabel])
		rec := RecordOf(stored)
		if rec == nil || rec.Current != (object.Instance{Node: c.Node.ID, Container: c.ID}) {
			return nil
		}
		h := p.surveyContainers(ctx, []*object.Node{c.Node}, c.ID)[0]
		if h.Err != nil {
			return h.Err
		}
		rec.Starting = false
		rec.Observe(h.Value)
		if err = rec.Save(ctx, s); !errors.Is(err, store.ErrSequence) {
			return err
		}
	}
}

// maxRefs is how many containers a query names. For more, the nodes send all.
const maxRefs = 100

// ReplacementQuery returns one query for inventories for the containers of all records.
func ReplacementQuery(records []*Record) url.Values {
	var refs []string
	for _, rec := range records {
		if s, err := ParseSpec(rec.Request, rec.ID, rec.Name, rec.Platform); err == nil { // else its step fails
			own := s.inventoryQuery()
			if refs = append(refs, own["task"]...); own == nil || len(refs) > maxRefs {
				return nil
			}
		}
	}
	return url.Values{"task": refs}
}
