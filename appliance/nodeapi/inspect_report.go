package nodeapi

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"time"

	"skep/admin/config"
)

// sectionTimeout limits one file of a report, so that a node in trouble still gives the others.
const sectionTimeout = 10 * time.Second

// section is a file of a report.
type section struct {
	name string
	read func(context.Context) ([]byte, error)
}

// Report writes an archive of what the node's API and the kernel say of the machine. api serves the
// node's routes to the caller of ctx. A file that cannot be made has the reason as its content.
//
// The archive has no secrets: it has no specs of services and containers, whose variables and
// arguments may be secret, and all text passes [config.Hide].
func Report(ctx context.Context, w io.Writer, api http.Handler, image bool) error {
	cmdline, _ := os.ReadFile("/proc/cmdline") // then it has named no node file
	packed := gzip.NewWriter(w)
	archive := tar.NewWriter(packed)
	for _, s := range sections(api, image) {
		bounded, cancel := context.WithTimeout(ctx, sectionTimeout)
		text, err := s.read(bounded)
		cancel()
		if err != nil {
			text = fmt.Appendf(text, "not available: %v\n", err)
		}
		text = withoutSecrets(text, string(cmdline))
		if err = archive.WriteHeader(&tar.Header{Name: "report/" + s.name, Mode: 0o600, Size: int64(len(text)), ModTime: time.Now()}); err == nil {
			_, err = archive.Write(text)
		}
		if err == nil {
			err = errors.Join(archive.Flush(), packed.Flush())
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), packed.Close())
}

// withoutSecrets also hides all but the host of the node file's URL, which the kernel's command line
// and the log have: knowing it may be all that is needed.
func withoutSecrets(text []byte, cmdline string) []byte {
	for _, found := range regexp.MustCompile(`skep\.config="?\w+://(?:[^/\s]*@)?([\w.:\[\]-]+)`).FindAllStringSubmatch(cmdline, -1) {
		address := regexp.MustCompile(`://(?:[^/\s]*@)?` + regexp.QuoteMeta(found[1]) + `(?:[/?][^\s"\\]*)?`)
		text = address.ReplaceAllLiteral(text, []byte("://"+found[1]+"/HIDDEN"))
	}
	return config.Hide(text)
}

func sections(api http.Handler, image bool) []section {
	type named struct{ Name string }
	all := []section{
		{"problems.json", fields[any](api, "/skep/problems")},
		{"info.json", fields[any](api, "/info")},
		{"swarm.yaml", nodeFile(api)},
		{"node-file-history.json", fields[any](api, "/skep/node-file/history")},
		{"disks.json", fields[any](api, "/skep/os/disks")},
		{"network.json", fields[any](api, "/skep/os/network")},
		{"nodes.json", fields[any](api, "/nodes")},
		{"services.json", fields[[]struct {
			ID                          string
			Spec                        named
			ServiceStatus, UpdateStatus any
		}](api, "/services?status=1")},
		{"containers.json", fields[[]struct {
			ID, Image, State, Status string
			Names                    []string
		}](api, "/containers/json?all=1")},
		{"metrics.txt", get(api, "/metrics")},
	}
	for _, name := range []string{"cmdline", "meminfo", "loadavg", "modules", "self/limits"} {
		all = append(all, section{"proc/" + name, func(context.Context) ([]byte, error) { return os.ReadFile("/proc/" + name) }})
	}
	if !image {
		return append(all, section{"logs/node.txt", func(ctx context.Context) ([]byte, error) {
			return exec.CommandContext(ctx, "journalctl", "--unit", "skep", "--lines", "10000", "--no-pager").Output()
		}})
	}
	for _, kind := range []string{"node", "kernel", "crashes"} {
		all = append(all, section{"logs/" + kind + ".txt", get(api, "/skep/os/logs?kind="+kind)})
	}
	return append(all, section{"os.json", fields[any](api, "/skep/os/status")})
}

func get(api http.Handler, path string) func(context.Context) ([]byte, error) {
	return func(ctx context.Context) ([]byte, error) {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost"+path, http.NoBody)
		if err != nil {
			return nil, err
		}
		got := &reply{header: http.Header{}, status: http.StatusOK}
		if api.ServeHTTP(got, r); got.status != http.StatusOK {
			return nil, errors.New(string(bytes.TrimSpace(got.Bytes())))
		}
		return got.Bytes(), nil
	}
}

// reply is an [http.ResponseWriter] that keeps what is written.
type reply struct {
	bytes.Buffer
	header http.Header
	status int
}

func (r *reply) Header() http.Header    { return r.header }
func (r *reply) WriteHeader(status int) { r.status = status }

func decode[T any](ctx context.Context, api http.Handler, path string) (v T, err error) {
	text, err := get(api, path)(ctx)
	if err == nil {
		err = json.Unmarshal(text, &v)
	}
	return v, err
}

// fields returns a reader of those fields of a reply that T has.
func fields[T any](api http.Handler, path string) func(context.Context) ([]byte, error) {
	return func(ctx context.Context) ([]byte, error) {
		v, err := decode[T](ctx, api, path)
		if err != nil {
			return nil, err
		}
		return json.MarshalIndent(v, "", "  ")
	}
}

func nodeFile(api http.Handler) func(context.Context) ([]byte, error) {
	return func(ctx context.Context) ([]byte, error) {
		file, err := decode[struct{ Text string }](ctx, api, "/skep/node-file")
		return []byte(file.Text), err
	}
}
