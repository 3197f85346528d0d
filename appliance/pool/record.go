package pool

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// recordPrefix begins the names of the configs that hold records. A config is what managers of
// every version replicate. No client can create one with a slash in its name or change its
// data, so the role in a record can be believed.
const recordPrefix = "pool/"

// maxRecord limits a record's request, in bytes.
const maxRecord = 512 << 10

// instance is a container on a node, by their IDs.
type instance struct{ Node, Container string }

// record is a container that is rescheduled when its node fails. It is stored as JSON under
// these field names.
type record struct {
	// ID is that of the config, and the container's idLabel.
	ID             string
	Name, Platform string
	// Request was sent with the API version Minor by a client with Role. It is repeated with both.
	Request json.RawMessage
	Minor   int
	Role    string
	// Current is zero when the container was removed.
	Current instance
	// Running says that the container ran when it was last seen.
	Running bool
	// Starting says that Current replaces a container that ran, and has not been started yet.
	Starting bool `json:",omitempty"`
	// Replaced are removed when their nodes come back.
	Replaced []instance `json:",omitempty"`
	// Error is why the last step failed.
	Error string `json:",omitempty"`

	stored *object.Config // nil for a new record
}

// recordOf returns nil for a config of a user.
func recordOf(c *object.Config) *record {
	rec := &record{stored: c}
	if c == nil || !strings.HasPrefix(c.Spec.Name, recordPrefix) || json.Unmarshal(c.Spec.Data, rec) != nil {
		return nil
	}
	return rec
}

// save writes a record if it has changed, and deletes one that has no containers left. It fails
// if the record was written since it was read.
func (rec *record) save(ctx context.Context, s store.Proposer) error {
	data, err := json.Marshal(rec)
	if err != nil {
		return err
	}
	c := &object.Config{Config: swarm.Config{ID: rec.ID, Spec: swarm.ConfigSpec{Data: data}}}
	c.Spec.Name, c.Spec.Labels = recordPrefix+rec.Name+"."+rec.ID, map[string]string{}
	tx := store.Begin(s.Snapshot())
	switch {
	case rec.stored == nil:
		tx.Create(c)
	case rec.Current == instance{} && len(rec.Replaced) == 0:
		tx.Delete(rec.stored)
	case bytes.Equal(data, rec.stored.Spec.Data):
		return nil
	default:
		c.Meta = rec.stored.Meta
		tx.Update(c)
	}
	_, err = s.Propose(ctx, tx)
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
	rec.Name, rec.Running = c.Name[:min(len(c.Name), 255)], c.started() || rec.Starting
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
		stored, _ := s.Snapshot().Configs.Get(c.Labels[idLabel])
		rec := recordOf(stored)
		if rec == nil || rec.Current != (instance{c.node.ID, c.ID}) {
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
