package buildkitapi

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"slices"

	"github.com/moby/buildkit/session/filesync"
	"github.com/tonistiigi/fsutil"
	fstypes "github.com/tonistiigi/fsutil/types"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"skep/exec/buildspec"
)

// Fetch does not use [filesync.FSSync], which writes by absolute paths. An operator's files must stay in their
// directory whatever their links are.
func (c *client) Fetch(ctx context.Context, f buildspec.Fetch) error {
	count, end := c.progress.transfer(f)
	err := c.receive(ctx, f, count)
	if end(err); err != nil {
		return fmt.Errorf("load %s from the client: %w", f.Folder, err)
	}
	return nil
}

func (c *client) receive(ctx context.Context, f buildspec.Fetch, count func(bytes int, last bool)) error {
	s, err := c.sessionWith(ctx, f.Folder)
	if err != nil {
		return err
	}
	dir, err := os.OpenRoot(f.Dir)
	if err != nil {
		return err
	}
	root := fsutil.NewRoot(dir)
	defer root.Close()
	ctx, cancel := context.WithCancel(metadata.NewOutgoingContext(ctx, selection(f)))
	defer cancel()
	stream, err := filesync.NewFileSyncClient(s.Conn()).DiffCopy(ctx)
	if err != nil {
		return err
	}
	err = fsutil.ReceiveRoot(ctx, &checkedStream{ClientStream: stream}, root, fsutil.ReceiveOpt{Filter: asInClassicContext, ProgressCb: count})
	if err != nil {
		return err
	}
	return stream.CloseSend()
}

// selection returns the headers that tell the client which files to send.
func selection(f buildspec.Fetch) metadata.MD {
	headers := metadata.MD{}
	add := func(key string, values []string) {
		for _, value := range values {
			headers.Append(key, url.QueryEscape(value))
		}
		headers.Set(key+"-encoded", "1")
	}
	add("dir-name", []string{f.Folder})
	add("exclude-patterns", f.Ignored)
	if !slices.Contains(f.Paths, ".") {
		add("followpaths", f.Paths)
	}
	return headers
}

// asInClassicContext gives a file the owner and the attributes that it would have in the tar of a context.
func asInClassicContext(_ string, file *fstypes.Stat) bool {
	file.Uid, file.Gid = 0, 0
	maps.DeleteFunc(file.Xattrs, func(name string, _ []byte) bool { return name != "security.capability" })
	return true
}

// checkedStream refuses a file after the end of the list, on which fsutil panics in a goroutine of its own.
type checkedStream struct {
	grpc.ClientStream
	listed bool
}

func (s *checkedStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	p, _ := m.(*fstypes.Packet)
	if err != nil || p.GetType() != fstypes.PACKET_STAT {
		return err
	}
	if s.listed {
		return errors.New("the client has listed a file after the last one")
	}
	s.listed = p.GetStat() == nil
	return nil
}
