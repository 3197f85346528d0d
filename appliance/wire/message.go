package wire

import (
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/containerd/errdefs"
	"github.com/fxamacker/cbor/v2"
	"github.com/moby/moby/api/types/swarm"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/pki/identity"
	"skep/store/errkind"
	"skep/store/migration"
	"skep/store/object"
)

// Protocol is the version of the session protocol.
const Protocol = 1

// Message is the content of one frame.
//
// Invariant: exactly one field is set.
type Message struct {
	Hello           *Hello           `cbor:"1,keyasint,omitempty"`
	Welcome         *Welcome         `cbor:"2,keyasint,omitempty"`
	Error           *Error           `cbor:"3,keyasint,omitempty"`
	Heartbeat       *Heartbeat       `cbor:"4,keyasint,omitempty"`
	Assignments     *Assignments     `cbor:"5,keyasint,omitempty"`
	Statuses        *Statuses        `cbor:"6,keyasint,omitempty"`
	Acknowledge     *Acknowledge     `cbor:"7,keyasint,omitempty"`
	Describe        *Describe        `cbor:"8,keyasint,omitempty"`
	Swarm           *Swarm           `cbor:"9,keyasint,omitempty"`
	OpenStream      *OpenStream      `cbor:"10,keyasint,omitempty"`
	ImageInventory  *ImageInventory  `cbor:"11,keyasint,omitempty"`
	Nodes           *Nodes           `cbor:"12,keyasint,omitempty"`
	Leave           *Leave           `cbor:"13,keyasint,omitempty"`
	Networks        *Networks        `cbor:"14,keyasint,omitempty"`
	NetworksApplied *NetworksApplied `cbor:"15,keyasint,omitempty"`
	IPsecKeys       *IPsecKeys       `cbor:"16,keyasint,omitempty"`
	Drained         *Drained         `cbor:"20,keyasint,omitempty"`
}

// Hello opens a session.
type Hello struct {
	Protocol    int
	Description swarm.NodeDescription
	// Replica is set by nodes that are ready to be, or are, replicas.
	Replica *Replica `cbor:"Member"`
	// DataPath is the IP address for the traffic between containers.
	DataPath string
	// Boot changes whenever the node's kernel has lost its [IPsecKeys].
	Boot string
	// Instance identifies the node's process: it is new at each start. It exposes two
	// machines with the same identity.
	Instance string
}

// Replica is a node as a replica of the store.
type Replica struct {
	RaftID string
	Addr   string // host:port where the node's control port is reached
}

// Peer is a node with its address: host:port for a manager.
type Peer = identity.Peer

// Swarm is what every node needs to know of its swarm. It is sent after the welcome and
// after each change.
type Swarm struct {
	Managers []Peer
	// Epoch is the swarm's epoch, which workers adopt.
	Epoch uint64
	// Roots are the certificates, in PEM, of the roots to trust.
	Roots []byte
	// Role is the role that the node is to have. The node renews its certificate if that
	// has another role or an older generation than Renew.
	Role  swarm.NodeRole
	Renew uint64
	// GossipKeys are the encryption keys of the gossip; the first one is used for sending.
	GossipVersion uint64
	GossipKeys    [][]byte
	// DataPathPort is the UDP port of the traffic between containers.
	DataPathPort uint32
}

// Nodes are the addresses of the swarm's nodes: all of them (Complete), or only the new,
// changed and removed ones.
//
// Invariant: the list is complete with its last part, the one without More.
type Nodes struct {
	Complete bool
	More     bool
	Items    []Peer // Addr is an IP address alone
	Gone     []string
}

// OpenStream requests that the node opens a stream of this name to the manager.
type OpenStream struct{ Stream string }

// ImageInventory lists the images that a node has: all of them (Complete), or only the
// new and the removed ones.
type ImageInventory struct {
	Complete bool
	Images   []Image
	Gone     []digest.Digest
}

// Image is an image of which a node has all blobs.
type Image struct {
	// Descriptor describes the manifest or the index. Its annotations are those of package imagetag.
	Descriptor ocispec.Descriptor
	Names      []string // canonical, with a tag
	Platforms  []ocispec.Platform
}

// Welcome is the answer to a Hello.
type Welcome struct {
	Session string
	Period  time.Duration // until the first heartbeat is due
}

// Error ends a session and gives the reason.
type Error struct {
	Kind Kind
	Text string
}

// Heartbeat shows that a side is alive. A manager sets Period, the time until the node's
// next heartbeat is due; a node sets Keys, the version of the gossip keys that it has.
type Heartbeat struct {
	Period time.Duration
	Keys   uint64 `cbor:",omitempty"`
}

// Describe reports that the node has changed.
type Describe struct {
	Description swarm.NodeDescription
	// Replica is as in Hello. It is nil while the node is a worker.
	Replica  *Replica `cbor:"Member"`
	DataPath string   // as in Hello, and so is Boot
	Boot     string
	// TunnelKey is the node's public key for WireGuard. It is sent only after this session has said that
	// the swarm uses that.
	TunnelKey string `cbor:",omitempty"`
}

// Leave reports that the node leaves the swarm. The manager ends the session.
type Leave struct{}

// Acknowledge confirms that a node has stored a set of assignments (ResultsIn), or that
// the managers have stored statuses (Statuses).
type Acknowledge struct {
	ResultsIn string
	Statuses  uint64
}

// Statuses reports the statuses of the node's tasks.
type Statuses struct {
	Sequence uint64
	Tasks    []TaskStatus
}

// TaskStatus is the report of one task, in the form of the base level: a node does not know whether its leader reads
// another. Use [NewTaskStatus] and [TaskStatus.Report].
type TaskStatus struct {
	ID     string
	Status swarm.TaskStatus
}

// Assignments is what a node is to run: everything (Complete), or only the changes.
//
// Invariant: an incremental set applies to the node's state only if its AppliesTo equals
// the ResultsIn of the set before. A set takes effect with its last part, the one without
// More.
type Assignments struct {
	Complete  bool
	AppliesTo string
	ResultsIn string
	More      bool
	Items     []Item
}

// Item is one object of a set: a task, or an object that tasks refer to. An item without
// Data deletes the object.
type Item struct {
	Kind object.Kind
	Key  string
	Data cbor.RawMessage `cbor:",omitempty"`
}

// Kind is the kind of an [Error].
type Kind string

// The kinds of errors.
const (
	NotFound    Kind = "not found"
	Exhausted   Kind = "resource exhausted"
	Unavailable Kind = "unavailable"
	Invalid     Kind = "invalid"
	Denied      Kind = "permission denied"
	// Removed and Superseded are denials that the node must act on.
	Removed    Kind = "removed"
	Superseded Kind = "superseded"
)

var (
	// ErrRemoved says that the node was removed from its swarm.
	ErrRemoved = errkind.Errorf(errdefs.ErrPermissionDenied, "the node was removed from the swarm")
	// ErrSuperseded says that the swarm was recovered by force without this node, which
	// is a manager of the earlier epoch.
	ErrSuperseded = errkind.Errorf(errdefs.ErrPermissionDenied, "the swarm was recovered without the node")
)

// Err returns the message as a Go error of its kind.
func (r *Error) Err() error { return errkind.Errorf(r.kind(), "%s", r.Text) }

func (r *Error) kind() error {
	switch r.Kind {
	case NotFound:
		return errdefs.ErrNotFound
	case Exhausted:
		return errdefs.ErrResourceExhausted
	case Unavailable:
		return errdefs.ErrUnavailable
	case Invalid:
		return errdefs.ErrInvalidArgument
	case Denied:
		return errdefs.ErrPermissionDenied
	case Removed:
		return ErrRemoved
	case Superseded:
		return ErrSuperseded
	default:
		return errdefs.ErrUnknown
	}
}

// Refuse converts a Go error into a message, which keeps its kind and text.
func Refuse(err error) *Error {
	r := &Error{Kind: Unavailable, Text: err.Error()}
	switch {
	case errors.Is(err, ErrRemoved):
		r.Kind = Removed
	case errors.Is(err, ErrSuperseded):
		r.Kind = Superseded
	case errdefs.IsNotFound(err):
		r.Kind = NotFound
	case errdefs.IsResourceExhausted(err):
		r.Kind = Exhausted
	case errdefs.IsInvalidArgument(err):
		r.Kind = Invalid
	case errdefs.IsPermissionDenied(err):
		r.Kind = Denied
	}
	return r
}

var errParts = errors.New("message does not have exactly one part")

func (m *Message) check() error {
	set, parts := 0, reflect.ValueOf(m).Elem()
	for i, n := 0, parts.NumField(); i < n; i++ { // Fields would build the description of each
		if !parts.Field(i).IsNil() {
			set++
		}
	}
	if set != 1 {
		return errParts
	}
	return nil
}

// Pack encodes an object into an item. It uses the forms of the base level, whatever level the swarm has: a worker may run
// the previous release, or go back to it with the items in its task file.
func Pack(o object.Object) (Item, error) {
	data, err := Encode(migration.Lower(o, object.BaseFormat))
	if err != nil {
		return Item{}, fmt.Errorf("encode %s %s: %w", o.Kind(), o.Key(), err)
	}
	return Item{Kind: o.Kind(), Key: o.Key(), Data: data}, nil
}

// Unpack decodes the object of an item.
func (i Item) Unpack() (object.Object, error) {
	o := object.NewAssigned(i.Kind)
	if o == nil {
		return nil, fmt.Errorf("decode assignment: kind %q is not known", i.Kind)
	}
	if err := object.Decode(i.Data, o); err != nil {
		return nil, fmt.Errorf("decode %s %s: %w", i.Kind, i.Key, err)
	}
	if o.Key() != i.Key {
		return nil, fmt.Errorf("decode %s %s: the data contains a different object, %s", i.Kind, i.Key, o.Key())
	}
	migration.Raise(o)
	return o, nil
}

// Parts splits a set into messages that fit in frames. tooLarge are the items that no
// frame can hold: they are left out, so that the node gets the others.
func (a *Assignments) Parts() (parts []*Assignments, tooLarge []Item) {
	const room = MaxFrame - 4096
	part, size := &Assignments{Complete: a.Complete, AppliesTo: a.AppliesTo, ResultsIn: a.ResultsIn}, 0
	for _, i := range a.Items {
		n := len(i.Data) + len(i.Key) + 64
		if n > room {
			tooLarge = append(tooLarge, i)
			continue
		}
		if size+n > room {
			part.More = true
			parts = append(parts, part)
			part, size = &Assignments{Complete: a.Complete, AppliesTo: a.AppliesTo, ResultsIn: a.ResultsIn}, 0
		}
		part.Items = append(part.Items, i)
		size += n
	}
	return append(parts, part), tooLarge
}
