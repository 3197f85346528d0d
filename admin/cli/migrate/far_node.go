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

// FarNode is a node of Skep, and the manager that leads to it.
type FarNode struct {
	Manager client.APIClient
	ID      string
}

// Step has the node do a step by itself.
func (n FarNode) Step(ctx context.Context, step api.MigrateStep) (result api.MigrateResult, err error) {
	if err = apiclient.Post(ctx, n.Manager, apiclient.Query(api.MigrateStepPath, "node", n.ID), step, &result); err == nil && result.Error != "" {
		err = errors.New(result.Error)
	}
	return result, err
}

// copy connects the node's half of a copy to a helper. It succeeds only if both report success.
//
// The node's output is the reply to one request, and its input is the body of a second one, the feed. A
// manager does not relay both directions of one request at the same time.
func (n FarNode) copy(ctx context.Context, step api.MigrateStep, helper client.HijackedResponse) (result api.MigrateResult, err error) {
	all, ctx := errgroup.WithContext(ctx)
	name := rand.Text()
	body, _ := json.Marshal(step) // cannot fail
	header := http.Header{"Content-Type": {"application/json"}}
	reply, err := apiclient.RequestWith(ctx, n.Manager, http.MethodPost, apiclient.Query(api.MigrateCopyPath, "node", n.ID, "feed", name), header, bytes.NewReader(body))
	if err != nil {
		return result, err
	}
	defer func() { _ = reply.Body.Close() }()
	fed, feed := io.Pipe()
	context.AfterFunc(ctx, func() { // at the first error, or at the end
		helper.Close()
		_ = fed.Close()
	})
	all.Go(func() error { return n.feed(ctx, name, fed) })
	all.Go(func() error {
		if _, err := hear("the helper", helper.Reader, feed); err != nil {
			return err
		}
		return feed.Close()
	})
	all.Go(func() (err error) {
		result, err = hear("the node", reply.Body, helper.Conn)
		if err == nil {
			_ = helper.CloseWrite() // it may have ended
		}
		return err
	})
	err = all.Wait()
	return result, err
}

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
	var last bytes.Buffer
	if _, err = stdcopy.StdCopy(lenient{to}, &last, from); err != nil {
		return result, fmt.Errorf("read from %s: %w", who, err)
	}
	if json.Unmarshal(last.Bytes(), &result) != nil {
		return result, fmt.Errorf("%s ended without a result: %.500q", who, last.String())
	}
	if result.Error != "" {
		return result, errors.New(result.Error)
	}
	return result, nil
}
