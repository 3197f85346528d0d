package standalone

import (
	"context"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire"
	"skep/store/pace"
)

// Run releases attachments until ctx ends. At the start, and every few minutes, it also
// releases those that the leader has because of an earlier process or a lost answer.
func (c *Client) Run(ctx context.Context) error {
	compare := time.Now()
	backoff := pace.Backoff{First: minRetry, Max: maxRetry}
	for {
		err := c.releaseDue(ctx)
		if err == nil && !time.Now().Before(compare) {
			if err = c.releaseUnused(ctx); err == nil {
				compare = time.Now().Add(compareInterval)
			}
		}
		due := time.Until(compare)
		if err != nil {
			c.logger.DebugContext(ctx, "could not reach a manager to release unused network attachments", "err", err)
			due = backoff.Next()
		} else {
			backoff.Reset()
		}
		select {
		case <-time.After(due):
		case <-c.wake:
		case <-ctx.Done():
			return nil
		}
	}
}

// releaseDue has the leader release the attachments that are due. Without a swarm it only
// forgets them.
func (c *Client) releaseDue(ctx context.Context) error {
	for ids := c.due(); len(ids) > 0; ids = c.due() {
		err := release(ctx, c.managers, ids)
		if err != nil && !errdefs.IsNotFound(err) {
			return err
		}
		c.forget(ids)
	}
	return nil
}

// releaseUnused has the leader release the attachments of this node that no container uses.
func (c *Client) releaseUnused(ctx context.Context) error {
	listCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	list, err := c.managers.ListStandalone(listCtx)
	if errdefs.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	ids := c.unused(list.IDs)
	if len(ids) == 0 {
		return nil
	}
	c.logger.InfoContext(ctx, "releasing attachments to networks that no container uses", "attachments", len(ids))
	return release(ctx, c.managers, ids)
}

func release(ctx context.Context, m Managers, ids []string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return m.ReleaseStandalone(ctx, &wire.AttachmentRelease{IDs: ids})
}

// flushTimeout is how long Flush waits for the leader.
const flushTimeout = 3 * time.Second

// Flush has the leader release the attachments that are due, without waiting for Run.
func (c *Client) Flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	_ = c.releaseDue(ctx) // Run tries again, and logs the error
}
