package builder

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"strings"
	"time"

	"github.com/opencontainers/go-digest"

	"skep/exec/layers"
	"skep/exec/rootfs"
)

func isGit(name string) bool {
	name, _, _ = strings.Cut(name, "#")
	return strings.HasPrefix(name, "git@") || strings.HasPrefix(name, "git://") || strings.HasPrefix(name, "ssh://") ||
		isHTTP(name) && strings.HasSuffix(name, ".git")
}

func isHTTP(name string) bool {
	return strings.HasPrefix(name, "http://") || strings.HasPrefix(name, "https://")
}

// get requests a URL from the node's own network.
func get(ctx context.Context, url string) (*http.Response, error) {
	if isGit(url) {
		return nil, needsBuildKit("cloning a Git repository")
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil || !isHTTP(url) {
		return nil, invalid("%q is not a URL that begins with http:// or https://", url)
	}
	req.Close = true
	req.Header.Set("Accept-Encoding", "identity") // a .tar.gz must keep its checksum
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, invalid("download: %w", err)
	}
	if resp.StatusCode != http.StatusOK {
		_ = resp.Body.Close()
		return nil, invalid("download %s: %s", req.URL.Redacted(), resp.Status)
	}
	return resp, nil
}

// download fetches a file, and compares it with the checksum unless that is empty.
func (j *job) download(ctx context.Context, url string, checksum digest.Digest) (source, error) {
	if err := j.req.AllowHost("a download by the node"); err != nil {
		return source{}, err
	}
	sum := digest.SHA256.Digester()
	if checksum != "" {
		if err := checksum.Validate(); err != nil {
			return source{}, invalid("--checksum=%s: %w; want sha256: and 64 hexadecimal digits", checksum, err)
		}
		sum = checksum.Algorithm().Digester()
	}
	resp, err := get(ctx, url)
	if err != nil {
		return source{}, err
	}
	defer resp.Body.Close()
	f, err := os.CreateTemp(j.dir, "download-")
	if err != nil {
		return source{}, err
	}
	h := tar.Header{Name: fileName(resp), Typeflag: tar.TypeReg, Mode: 0o600, ModTime: time.Unix(0, 0)}
	if t, err := http.ParseTime(resp.Header.Get("Last-Modified")); err == nil {
		h.ModTime = t
	}
	h.Size, err = io.Copy(io.MultiWriter(j.meter, f, sum.Hash()), http.MaxBytesReader(nil, resp.Body, layers.DefaultLimits().Bytes))
	if err = errors.Join(err, f.Close()); err != nil {
		return source{}, fmt.Errorf("download %s: %w", h.Name, err)
	}
	if checksum != "" && checksum != sum.Digest() {
		return source{}, invalid("download %s: its checksum is %s, not %s", h.Name, sum.Digest(), checksum)
	}
	return source{read: func(to rootfs.Sink) error {
		content, err := os.Open(f.Name())
		if err != nil {
			return err
		}
		defer content.Close()
		return to(new(h), content)
	}}, nil
}

// fileName returns the last part of the URL that was requested first, before redirects.
func fileName(resp *http.Response) string {
	for resp.Request.Response != nil {
		resp = resp.Request.Response
	}
	if name := path.Base(path.Join("/", resp.Request.URL.Path)); name != "/" {
		return name
	}
	return "download"
}
