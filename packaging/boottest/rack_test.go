package boottest_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
)

// rack is machines with two cards each: one for their operator, and one for each other.
type rack struct {
	operator
	qcow2, wire string
	// web serves the operator's files.
	web      *httptest.Server
	machines []*racked
}

// racked is a machine of a rack. It can be started again.
type racked struct {
	*bootedMachine
	operator    operator
	number, web int
	disk        string
	// tpm is the directory with the state of its TPM, if it has one.
	tpm  string
	args []string
}

func newRack(t *testing.T) *rack {
	t.Helper()
	r := &rack{operator: newOperator(t, port(t)), qcow2: imageFile(t, ".qcow2", "-cloud")}
	r.lines += tool(t, r.dir, r.binary, "os", "key", "key")
	// Frames in packets on this machine's loopback.
	r.wire = fmt.Sprintf("socket,id=w,mcast=230.0.0.1:%d,localaddr=127.0.0.1", port(t))
	r.web = httptest.NewServer(http.FileServer(http.Dir(r.dir)))
	t.Cleanup(r.web.Close)
	return r
}

// add makes a machine whose cloud-init drive has a node file, its name, and its addresses.
func (r *rack) add(userData string, args ...string) *racked {
	t := r.t
	t.Helper()
	n, dir, api := len(r.machines)+1, t.TempDir(), port(t)
	m := &racked{operator: r.operator, number: n, web: port(t), disk: dir + "/disk"}
	// Its context knows only this machine, so that no other one answers for it.
	m.operator.dir = dir + "/operator"
	tool(t, "", "cp", "-r", r.dir, m.operator.dir)
	tool(t, "", r.binary, "--config", m.operator.dir, "credentials", "image", "--host", fmt.Sprint("127.0.0.1:", api))
	for name, text := range map[string]string{
		"user-data": userData + r.lines,
		"meta-data": fmt.Sprintf("instance-id: i-%d\nlocal-hostname: vm%[1]d\n", n),
		"network-config": fmt.Sprintf(`version: 2
ethernets:
  outer: {match: {macaddress: "52:54:00:00:00:%02d"}, dhcp4: true}
  inner: {match: {macaddress: "52:54:00:00:01:%02[1]d"}, addresses: [10.50.0.%[1]d/24], mtu: 1400}
`, n),
	} {
		if err := os.WriteFile(dir+"/"+name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	tool(t, dir, "genisoimage", "-quiet", "-R", "-V", "cidata", "-o", "drive.iso", "user-data", "meta-data", "network-config")
	tool(t, "", "qemu-img", "create", "-q", "-f", "qcow2", "-b", r.qcow2, "-F", "qcow2", m.disk)
	m.args = append(args,
		"-drive", "if=none,id=d,format=qcow2,file="+m.disk, "-device", "virtio-blk-pci,drive=d,bootindex=0",
		"-drive", "if=none,id=c,media=cdrom,format=raw,readonly=on,file="+dir+"/drive.iso", "-device", "virtio-scsi-pci", "-device", "scsi-cd,drive=c",
		"-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376,hostfwd=tcp:127.0.0.1:%d-:8080,%s", api, m.web, forward(r.web)),
		"-device", fmt.Sprintf("virtio-net-pci,netdev=u,romfile=,mac=52:54:00:00:00:%02d", n),
		"-netdev", r.wire, "-device", fmt.Sprintf("virtio-net-pci,netdev=w,romfile=,mac=52:54:00:00:01:%02d", n))
	r.machines = append(r.machines, m)
	return m
}

func (m *racked) start(name string) {
	t := m.operator.t
	t.Helper()
	args := m.args
	if m.tpm != "" {
		args = append(startTPM(t, m.tpm), args...)
	}
	m.bootedMachine = start(t, t.TempDir(), name, args...)
}

func (m *racked) skep(args ...string) func(context.Context) (string, error) {
	return m.operator.skep(args...)
}

func (m *racked) typing(input string, args ...string) func(context.Context) (string, error) {
	return m.operator.typing(input, args...)
}
