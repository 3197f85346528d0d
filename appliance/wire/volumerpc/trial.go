package volumerpc

import (
	"context"
	"time"

	"skep/store/object"
)

// Trial is a request to bring a backup to life apart from the volume and its tasks.
type Trial struct {
	Ref
	Repository Repository
	// Snapshot is the ID of the backup.
	Snapshot string
	// Service describes the container for the commands. It is nil if there are none.
	Service *object.Assignment
	// Restore is a shell command that reads a dump, and Verify one that judges the restored data.
	Restore, Verify string
	// Scratch asks for the files to be restored although no command needs them, if there is room.
	Scratch bool
	// Rate is the most bytes to read in a second; 0 is no limit.
	Rate int64
	// Timeout limits the request, beside the time that Rate makes it wait.
	Timeout time.Duration
}

// Proof is what a verification has found.
type Proof struct {
	Backup object.Backup
	// Restored and Checked are those of [object.Verification].
	Restored, Checked bool
}

// Load implements [Nodes].
func (c *Client) Load(ctx context.Context, node string, req Trial, progress Progress) (Result, error) {
	r, err := c.doAt(ctx, node, request{Op: opLoad, Trial: req}, req.Repository, progress)
	return r.Result, err
}

// Verify implements [Nodes].
func (c *Client) Verify(ctx context.Context, node string, req Trial) (Proof, error) {
	r, err := c.doAt(ctx, node, request{Op: opVerify, Trial: req}, req.Repository, nil)
	return r.Proof, err
}
