package buildkitapi

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"github.com/moby/buildkit/session/filesync"
	"github.com/tonistiigi/fsutil"
	fstypes "github.com/tonistiigi/fsutil/types"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"skep/exec/buildspec"
)

const capabilityAttribute = "security.capability"

// Fetch does not use [filesync.FSSync], which writes by absolute paths. An operator's files must stay in their
// directory whatever their links are.
func (c *client) Fetch(ctx context.Context, f buildspec.Fetch) error {
	count, end := c.progress.transfer(f)
	err := c.receive(ctx, f, count)
	// When neighbouring directories are gone, fsutil removes the second and then fails to find its files.
	// With nothing to remove, it cannot.
	if errors.Is(err, fs.ErrNotExist) {
		if err = removeEntries(f.Dir); err == nil {
			err = c.receive(ctx, f, count)
		}
	}
	if end(err); err != nil {
		return fmt.Errorf("load %s from the client: %w", f.Folder, err)
	}
	return nil
}

// removeEntries keeps the directory itself, which the builder holds open.
func removeEntries(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, entry.Name())))
	}
	return err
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
	stream, err := filesync.NewFileSyncClient(s.Conn()).DiffCopy(ctx, grpc.ForceCodec(packetCodec{}))
	if err != nil {
		return err
	}
	// The files get the owner and the attributes that they would have in the tar of a context.
	capabilities := map[string][]byte{}
	adapt := func(name string, file *fstypes.Stat) bool {
		if value := file.GetXattrs()[capabilityAttribute]; value != nil {
			capabilities[name] = value
		}
		file.Uid, file.Gid, file.Xattrs = 0, 0, nil
		return true
	}
	err = fsutil.ReceiveRoot(ctx, &checkedStream{ClientStream: stream}, root, fsutil.ReceiveOpt{Filter: adapt, ProgressCb: count})
	if err != nil {
		return err
	}
	for name, value := range capabilities { // last, because a write removes them
		err = errors.Join(err, root.LSetxattr(name, capabilityAttribute, value, 0))
	}
	return errors.Join(err, stream.CloseSend())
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

// packetCodec takes the names of files as bytes. The standard one refuses those that are not UTF-8.
type packetCodec struct{}

func (packetCodec) Name() string                       { return "proto" }
func (packetCodec) Marshal(m any) ([]byte, error)      { return m.(*fstypes.Packet).MarshalVT() }
func (packetCodec) Unmarshal(data []byte, m any) error { return m.(*fstypes.Packet).UnmarshalVT(data) }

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
