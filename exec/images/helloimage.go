package images

import (
	"archive/tar"
	"context"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"time"

	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"

	"skep/exec/content"
)

// HelloName is the repository of the image that has this binary.
const HelloName = "docker.io/skep/hello"

// HelloConfig returns the config of the image whose layer has this diffID.
func HelloConfig(diffID digest.Digest) dockerspec.DockerOCIImage {
	var created *time.Time
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, kv := range info.Settings {
			if t, err := time.Parse(time.RFC3339, kv.Value); kv.Key == "vcs.time" && err == nil {
				created = &t
			}
		}
	}
	var c dockerspec.DockerOCIImage
	c.Created = created
	c.Platform = ocispec.Platform{OS: "linux", Architecture: runtime.GOARCH}
	c.RootFS = ocispec.RootFS{Type: "layers", DiffIDs: []digest.Digest{diffID}}
	c.History = []ocispec.History{{Created: created, CreatedBy: "skep"}}
	c.Config.Entrypoint = []string{"/skep", "hello"}
	c.Config.Env = []string{"PATH=/"}
	c.Config.WorkingDir = "/"
	c.Config.ExposedPorts = map[string]struct{}{"80/tcp": {}, "80/udp": {}}
	c.Config.Labels = map[string]string{
		"org.opencontainers.image.title":       "skep/hello",
		"org.opencontainers.image.description": "answers with its host name, addresses and the request",
	}
	return c
}

// DescribeHelloLayer hashes the layer without making it.
func DescribeHelloLayer(ctx context.Context, binary string) (ocispec.Descriptor, error) {
	h := digest.SHA256.Digester()
	n, err := WriteHelloLayer(ctx, h.Hash(), binary)
	return ocispec.Descriptor{MediaType: ocispec.MediaTypeImageLayer, Digest: h.Digest(), Size: n}, err
}

// WriteHelloLayer writes the layer's tar: always the same for the same binary.
func WriteHelloLayer(ctx context.Context, w io.Writer, binary string) (int64, error) {
	f, err := os.Open(binary)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	fi, err := f.Stat()
	if err != nil {
		return 0, err
	}
	count := &content.Counter{W: w}
	t := tar.NewWriter(count)
	for _, h := range []tar.Header{
		{Name: "./", Typeflag: tar.TypeDir, Mode: 0o755},
		{Name: "./skep", Typeflag: tar.TypeReg, Mode: 0o755, Size: fi.Size()},
	} {
		h.Format, h.ModTime = tar.FormatUSTAR, time.Unix(0, 0)
		if err = t.WriteHeader(&h); err != nil {
			return 0, err
		}
	}
	if _, err = io.Copy(t, io.LimitReader(content.WithContext(ctx, f), fi.Size())); err != nil {
		return 0, err
	}
	err = t.Close()
	return count.N, err
}

// PlaceHelloBinary copies binary to the path to. The copy shares its blocks where the file system
// supports that. It is never a link: an upgrade that writes over the binary would change the
// layer.
func PlaceHelloBinary(binary, to string) error {
	in, err := os.Open(binary)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	defer out.Close()
	if unix.IoctlFileClone(int(out.Fd()), int(in.Fd())) != nil {
		if _, err := io.Copy(out, in); err != nil {
			return err
		}
	}
	return out.Chmod(0o755)
}
