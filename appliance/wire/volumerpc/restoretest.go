package volumerpc

import (
	"context"
	"time"

	"skep/store/object"
)

// RestoreTest is a request to restore a backup into scratch space, without touching the volume or its tasks.
// [Nodes.Verify] uses it to test a backup, and [Nodes.Load] to turn a database dump back into files.
type RestoreTest struct {
	Ref
	Repository Repository
	// Snapshot is the ID of the backup.
	Snapshot string
	// Service describes the container for the commands. It is nil if there are none.
	Service *object.Assignment
	// Restore is a shell command that reads a dump, and Verify one that judges the restored data.
	Restore, Verify string
	// With names the service's other volumes. For Verify, those with a backup of the same instant in the target get it.
	With []string `json:",omitzero"`
	// Scratch asks for the files to be restored although no command needs them, if there is room.
	Scratch bool
	// Rate is the most bytes to read in a second; 0 is no limit.
	Rate int64
	// Timeout limits the request. The time that the limit of Rate takes is added to it.
	Timeout time.Duration
}

// Proof is what a verification has found.
type Proof struct {
	// Backup is the backup with the verdict on it.
	Backup object.Backup
	// Restored is set if the backup was restored, and not only read. Checked is set if the verify command has passed.
	Restored, Checked bool
}

// Load implements [Nodes].
func (c *Client) Load(ctx context.Context, node string, req RestoreTest, progress Progress) (Result, error) {
	r, err := c.doAt(ctx, node, request{Op: opLoad, RestoreTest: req}, req.Repository, progress)
	return r.Result, err
}

// Verify implements [Nodes].
func (c *Client) Verify(ctx context.Context, node string, req RestoreTest) (Proof, error) {
	r, err := c.doAt(ctx, node, request{Op: opVerify, RestoreTest: req}, req.Repository, nil)
	return r.Proof, err
}
