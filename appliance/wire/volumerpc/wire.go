package volumerpc

import (
	"errors"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
	"skep/store/object"
	"skep/store/volumes"
)

// This file has the format of the messages. The caller sends one request as JSON, and the node answers with replies
// that report progress, and a last one with the outcome. Nodes of different versions exchange them, so the names of
// fields and operations must not change.

const (
	path     = "/swarm-volumes"
	protocol = "skep-volumes/1"
)

// Pattern is the pattern for the handler of [Handler].
const Pattern = "POST " + path

// The operations.
const (
	opList       = "list"
	opActivate   = "activate"
	opConfirm    = "confirm"
	opDataDirs   = "pieces"
	opDropMirror = "drop-mirror"
	opClose      = "close"
	opSend       = "send"
	opReceive    = "receive"
	opDemote     = "demote"
	opSetAside   = "set-aside"
	opDrop       = "drop"
	opDiscard    = "discard"
	opPrepare    = "prepare"
	opBackup     = "backup"
	opBackups    = "backups"
	opUnpack     = "unpack"
	opClone      = "clone"
	opLoad       = "load"
	opVerify     = "verify"
	opSetLease   = "set-lease"
	opFetch      = "fetch"
	opStat       = "stat"
	opAwait      = "await-change"
)

// request has the arguments of all operations. Op says which operation it is, and the fields that it does not use are
// left out. [Nodes] describes the operations and their arguments.
type request struct {
	Op        string
	Ref       Ref                 `json:",omitzero"`
	Origin    object.VolumeOrigin `json:",omitzero"`
	Key       string              `json:",omitzero"`
	Continues bool                `json:",omitzero"`
	// Confirms is set in each request for an inventory. Without it, a node of 1.2.0 starts tasks on unconfirmed homes.
	Confirms    bool             `json:",omitzero"`
	Seen        Seen             `json:",omitzero"`
	Measure     Measure          `json:",omitzero"`
	Role        Role             `json:",omitzero"`
	Replaced    bool             `json:",omitzero"`
	Taken       int64            `json:",omitzero"`
	Sync        SyncRequest      `json:"Round,omitzero"`
	Backup      BackupRequest    `json:",omitzero"`
	Repository  Repository       `json:",omitzero"`
	Place       *place           `json:",omitzero"`
	Snapshot    string           `json:",omitzero"`
	RestoreTest RestoreTest      `json:"Trial,omitzero"`
	Clone       CloneRequest     `json:",omitzero"`
	Lease       LeaseChange      `json:",omitzero"`
	Image       *object.Revision `json:",omitzero"`
	Path        string           `json:",omitzero"`
	// Earlier is set in each request for data directories by a manager that knows earlier states.
	Earlier bool `json:",omitzero"`
	// BackedUp is that of [Nodes.List].
	BackedUp []string `json:",omitzero"`
	// Homes are those of [Nodes.AwaitChange].
	Homes []Ref `json:",omitzero"`
}

// reply reports progress, until the last one has the outcome.
type reply struct {
	Done, Total int64 `json:",omitzero"`
	Last        bool  `json:",omitzero"`

	Inventory Inventory         `json:",omitzero"`
	DataDirs  []volumes.DataDir `json:"Pieces,omitzero"`
	Result    Result            `json:",omitzero"`
	Backup    *object.Backup    `json:",omitzero"`
	Backups   []object.Backup   `json:",omitzero"`
	Key       string            `json:",omitzero"`
	Proof     Proof             `json:",omitzero"`
	PathKind  PathKind          `json:",omitzero"`
	// With has the outcomes for [BackupRequest.With], by the volume's ID.
	With map[string]reply `json:",omitzero"`
	// Error is the text of an error, and Kind a key of kinds.
	Error, Kind string `json:",omitzero"`
}

// kindEnding is the kind of error for a request that was cut short because the node is shutting down. Only this kind
// and [ErrUnconfirmed] become [errdefs.ErrUnavailable], which tells the leader to try again after the restart.
const kindEnding = "ending"

// ErrUnconfirmed is the kind of a request that a home refuses until [Nodes.Confirm] has succeeded.
var ErrUnconfirmed = errkind.Errorf(errdefs.ErrUnavailable, "the volume's home node is not confirmed by the leader yet")

// kinds are the kinds of errors that survive the transfer, so that the caller can test for them with errors.Is. An
// error gets the first kind that it matches.
var kinds = []struct {
	name string
	err  error
}{
	{"unconfirmed", ErrUnconfirmed},
	{"precondition", errdefs.ErrFailedPrecondition},
	{"conflict", errdefs.ErrConflict},
	{"aborted", errdefs.ErrAborted},
	{"exhausted", errdefs.ErrResourceExhausted},
	{"denied", errdefs.ErrPermissionDenied},
	{"unauthenticated", errdefs.ErrUnauthenticated},
	{"invalid", errdefs.ErrInvalidArgument},
	{"data-loss", errdefs.ErrDataLoss},
	{"not-found", errdefs.ErrNotFound},
	{"not-implemented", errdefs.ErrNotImplemented},
}

func (r *reply) setError(err error) {
	r.Error = err.Error()
	for _, k := range kinds {
		if errors.Is(err, k.err) {
			r.Kind = k.name
			return
		}
	}
}

func (r *reply) err() error {
	if r.Error == "" {
		return nil
	}
	kind := error(errdefs.ErrUnknown)
	if r.Kind == kindEnding {
		kind = errdefs.ErrUnavailable
	}
	for _, k := range kinds {
		if k.name == r.Kind {
			kind = k.err
		}
	}
	return errkind.Errorf(kind, "%s", r.Error)
}
