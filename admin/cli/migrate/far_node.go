package migrate

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

// In a move to other machines, a volume is copied between two processes that have no connection to each other: the
// helper, which is this program in a container on Docker's machine, and a Skep node. The command has a stream to
// each, and relays the data. This file is the node's end; far_steps.go is Docker's.

// FarNode is a Skep node, with the manager that forwards requests to it.
type FarNode struct {
	Manager client.APIClient
	ID      string
}

// Step runs a step of the migration on the node alone, without a helper.
func (n FarNode) Step(ctx context.Context, step api.MigrateStep) (result api.MigrateResult, err error) {
	err = apiclient.Post(ctx, n.Manager, apiclient.Query(api.MigrateStepPath, "node", n.ID), step, &result)
	if err == nil && result.Error != "" {
		err = errors.New(result.Error)
	}
	return result, err
}

// copy connects the node's half of a copy to a helper. It succeeds only if both report success.
//
// The node's output is the reply to one request, and its input is the body of a second one, the feed. A
// manager does not relay both directions of one request at the same time.
func (n FarNode) copy(ctx context.Context, step api.MigrateStep, helper client.HijackedResponse) (result api.MigrateResult, err error) {
	relays, ctx := errgroup.WithContext(ctx)
	// The node pairs the two requests by this ID.
	feedID := rand.Text()
	body, _ := json.Marshal(step) // cannot fail
	header := http.Header{"Content-Type": {"application/json"}}
	reply, err := apiclient.RequestWith(ctx, n.Manager, http.MethodPost, apiclient.Query(api.MigrateCopyPath, "node", n.ID, "feed", feedID), header, bytes.NewReader(body))
	if err != nil {
		return result, err
	}
	defer func() { _ = reply.Body.Close() }()
	feedReader, feedWriter := io.Pipe()
	context.AfterFunc(ctx, func() { // at the first error, or at the end
		helper.Close()
		_ = feedReader.Close()
	})
	relays.Go(func() error { return n.feed(ctx, feedID, feedReader) })
	relays.Go(func() error {
		if _, err := hear("the helper", helper.Reader, feedWriter); err != nil {
			return err
		}
		return feedWriter.Close()
	})
	relays.Go(func() (err error) {
		result, err = hear("the node", reply.Body, helper.Conn)
		if err == nil {
			_ = helper.CloseWrite() // fails if the helper has already exited
		}
		return err
	})
	err = relays.Wait()
	return result, err
}

// feed sends body to the node, as the input of the copy that was started with the same name.
func (n FarNode) feed(ctx context.Context, name string, body io.Reader) error {
	reply, err := apiclient.Request(ctx, n.Manager, http.MethodPost, apiclient.Query(api.MigrateFeedPath, "node", n.ID, "feed", name), body)
	if err != nil {
		return err
	}
	return reply.Body.Close()
}

// lenient is a writer that ignores errors. A side that has stopped reading has failed or finished, and its
// own result says more than the broken pipe would.
type lenient struct{ to io.Writer }

func (l lenient) Write(p []byte) (int, error) {
	_, _ = l.to.Write(p)
	return len(p), nil
}

// hear copies the stdout of a helper or a node to the other side, and returns the result, which is JSON
// on its stderr.
func hear(who string, from io.Reader, to io.Writer) (result api.MigrateResult, err error) {
	var stderr bytes.Buffer
	if _, err = stdcopy.StdCopy(lenient{to}, &stderr, from); err != nil {
		return result, fmt.Errorf("read from %s: %w", who, err)
	}
	if json.Unmarshal(stderr.Bytes(), &result) != nil {
		return result, fmt.Errorf("%s finished without a result: %.500q", who, stderr.String())
	}
	if result.Error != "" {
		return result, errors.New(result.Error)
	}
	return result, nil
}
