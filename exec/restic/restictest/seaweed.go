package restictest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"skep/exec/restic/backend"
	"skep/store/needs"
)

const identities = `{"identities": [{"name": "test", "actions": ["Admin", "Read", "Write", "List"],
	"credentials": [{"accessKey": "tester", "secretKey": "tester/secret+key"}]}]}`

// S3 starts SeaweedFS with one bucket, and returns the text of a target in it. The variable
// SKEP_WEED names the program.
func S3(tb testing.TB) string {
	tb.Helper()
	weed := os.Getenv("SKEP_WEED")
	if weed == "" {
		needs.Extra(tb, "SeaweedFS is missing: run make test-volumes")
	}
	dir := tb.TempDir()
	must(tb, os.WriteFile(filepath.Join(dir, "s3.json"), []byte(identities), 0o600))
	ports := freePorts(tb, 8)
	server := exec.Command(weed, "server", "-dir="+dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
		"-master.volumeSizeLimitMB=1024", "-volume.max=32", "-volume.minFreeSpace=0", "-filer.localSocket="+dir+"/filer.sock",
		"-s3", "-s3.config=s3.json", "-s3.ip.bind=127.0.0.1", "-s3.port.iceberg=0", "-s3.localSocket="+dir+"/s3.sock")
	for i, part := range []string{"master", "volume", "filer", "s3"} {
		server.Args = append(server.Args, fmt.Sprintf("-%s.port=%d", part, ports[2*i]), fmt.Sprintf("-%s.port.grpc=%d", part, ports[2*i+1]))
	}
	server.Dir = dir
	text := fmt.Sprintf("RESTIC_REPOSITORY='s3:http://127.0.0.1:%d/backups/a prefix'\n%s", ports[6], passwordLine) +
		"AWS_ACCESS_KEY_ID=tester\nAWS_SECRET_ACCESS_KEY=tester/secret+key\n"
	probe, err := backend.Open(tb.Context(), Parse(tb, text), "probe")
	must(tb, err)
	defer probe.Close()
	serve(tb, server, func() error {
		if _, failed := probe.List(tb.Context(), "keys"); failed != nil && !strings.Contains(failed.Error(), "does not exist") {
			return failed
		}
		shell := exec.Command(weed, "shell", fmt.Sprintf("-master=127.0.0.1:%d.%d", ports[0], ports[1]))
		shell.Stdin = strings.NewReader("s3.bucket.create -name backups\n")
		shell.Env = []string{"TMPDIR=" + dir}
		_ = shell.Run()
		return probe.Save(tb.Context(), "file", []byte("ready"))
	})
	return text
}
