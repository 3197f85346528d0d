package object

import (
	"encoding/json"
	"time"

	"github.com/moby/moby/api/types/swarm"
)

// KindPoolContainer is the kind of [PoolContainer].
const KindPoolContainer Kind = "pool-container"

// PoolPrefix begins the name of a [PoolContainer] as a config. No client can create a config with a
// slash in its name or change the data of one, so the role in it can be believed.
const PoolPrefix = "pool/"

// PoolContainer is the record of a container of the pool that is rescheduled when its node fails.
//
// The API shows it as a config with the record in JSON.
type PoolContainer struct {
	// ID stays the same when the container is replaced. The container has it as a label.
	ID string
	swarm.Meta
	// Since is when the record was made, if it was a config then.
	Since time.Time
	// Labels are those of the config.
	Labels         map[string]string
	Name, Platform string
	// Request was sent with the API version 1.Minor by a client with Role. It is repeated with both.
	Request []byte
	Minor   int
	Role    string
	// Current is zero when the container was removed.
	Current Instance
	// Running says that the container ran when it was last seen.
	Running bool
	// Starting says that Current replaces a container that ran, and has not been started yet.
	Starting bool
	// Replaced are removed when their nodes come back.
	Replaced []Instance
	// Error is why the last step failed.
	Error string
}

// Instance is a container on a node, by their IDs.
type Instance struct{ Node, Container string }

// Kind implements [Object].
func (*PoolContainer) Kind() Kind { return KindPoolContainer }

// Key implements [Object].
func (p *PoolContainer) Key() string { return p.ID }

// Metadata implements [Object].
func (p *PoolContainer) Metadata() *swarm.Meta { return &p.Meta }

// Clone implements [Object].
func (p *PoolContainer) Clone() Object { return deepCopy(p) }

// PoolData is the data of a [PoolContainer] as a config.
type PoolData struct {
	ID, Name, Platform string
	Request            json.RawMessage
	Minor              int
	Role               string
	Current            Instance
	Running            bool
	Starting           bool       `json:",omitempty"`
	Replaced           []Instance `json:",omitempty"`
	Error              string     `json:",omitempty"`
}

// ConfigName returns the name of the record as a config.
func (p *PoolContainer) ConfigName() string { return PoolPrefix + p.Name + "." + p.ID }

// Config returns the record as a config of the same ID and version.
func (p *PoolContainer) Config() *Config {
	c := &Config{Config: swarm.Config{ID: p.ID, Meta: p.Meta}}
	if !p.Since.IsZero() {
		c.CreatedAt = p.Since
	}
	c.Spec.Name, c.Spec.Labels = p.ConfigName(), p.Labels
	c.Spec.Data, _ = json.Marshal(PoolData{ // the request is valid JSON
		ID: p.ID, Name: p.Name, Platform: p.Platform, Request: p.Request, Minor: p.Minor, Role: p.Role,
		Current: p.Current, Running: p.Running, Starting: p.Starting, Replaced: p.Replaced, Error: p.Error,
	})
	return c
}
