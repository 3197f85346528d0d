package nodeapi

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"skep/admin"
	"skep/admin/api"
	"skep/net/link/linktest"
)

func TestMain(m *testing.M) { linktest.Main(m) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestNetwork_ShowsTheMachinesInterfacesAndRoutes(t *testing.T) {
	card := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "card", Flags: net.FlagUp}, PeerName: "own"}
	check(t, netlink.LinkAdd(card))
	defer func() { _ = netlink.LinkDel(card) }()
	address, _ := netlink.ParseAddr("10.0.0.2/24")
	check(t, netlink.AddrAdd(card, address))
	check(t, netlink.RouteAdd(&netlink.Route{LinkIndex: card.Index, Gw: net.IPv4(10, 0, 0, 1)}))
	n, err := Network(func(name string) bool { return name == "own" })
	check(t, err)
	named := func(name string) int {
		return slices.IndexFunc(n.Interfaces, func(i api.Interface) bool { return i.Name == name })
	}
	if named("own") >= 0 || named("card") < 0 {
		t.Fatalf("the interfaces are %+v", n.Interfaces)
	}
	if i := n.Interfaces[named("card")]; i.State != "no carrier" || i.Driver != "veth" || !slices.Contains(i.Addresses, netip.MustParsePrefix("10.0.0.2/24")) {
		t.Errorf("the card is %+v", i)
	}
	if !slices.Contains(n.Routes, api.NetworkRoute{To: netip.MustParsePrefix("0.0.0.0/0"), Via: netip.MustParseAddr("10.0.0.1"), Interface: "card"}) {
		t.Errorf("the routes are %+v", n.Routes)
	}
}

// The node file names a card by that address.
func TestMAC_OfACardInABondIsItsOwn(t *testing.T) {
	own := net.HardwareAddr{2, 0, 0, 0, 0, 2}
	if got := mac(&netlink.LinkAttrs{HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 1}, Slave: &netlink.BondSlave{PermHardwareAddr: own}}); got != own.String() {
		t.Errorf("got %s", got)
	}
}

func TestReport_HasNoSecretsAndOutlastsFailures(t *testing.T) {
	replies := map[string]string{
		"/info":            `{"HttpProxy": "http://me:s3cret@proxy:3128"}`,
		"/skep/node-file":  `{"Text": "token: SWMTKN-1-s3cret"}`,
		"/services":        `[{"Spec": {"Name": "web", "TaskTemplate": {"ContainerSpec": {"Env": ["A=s3cret"]}}}}]`,
		"/containers/json": `[{"Names": ["db"], "Command": "db s3cret", "Labels": {"a": "s3cret"}}]`,
		"/skep/os/logs":    "unlock with SWMKEY-1-s3cret",
	}
	api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if replies[r.URL.Path] == "" {
			http.Error(w, "no manager", http.StatusServiceUnavailable)
		}
		_, _ = io.WriteString(w, replies[r.URL.Path])
	})
	var packed bytes.Buffer
	check(t, Report(t.Context(), &packed, api, true))
	unpacked, err := gzip.NewReader(&packed)
	check(t, err)
	files, archive := map[string]string{}, tar.NewReader(unpacked)
	for h, end := archive.Next(); !errors.Is(end, io.EOF); h, end = archive.Next() {
		check(t, end)
		text, _ := io.ReadAll(archive)
		if files[h.Name] = string(text); bytes.Contains(text, []byte("s3cret")) {
			t.Errorf("%s: %s", h.Name, text)
		}
	}
	for name, want := range map[string]string{"services.json": "web", "containers.json": "db", "swarm.yaml": "token:", "nodes.json": "not available: no manager", "logs/node.txt": "unlock"} {
		if !strings.Contains(files["report/"+name], want) {
			t.Errorf("%s has %q; want %q", name, files["report/"+name], want)
		}
	}
}

func TestWithoutSecrets_HidesWhereTheNodeFileIs(t *testing.T) {
	for _, address := range []string{"https://files.test/s3cret", "http://files.test:80?key=s3cret", "https://me:s3cret@files.test/s3cret/{mac}", "https://s3cret@files.test/a"} {
		cmdline := "quiet skep.config=" + address + " console=ttyS0\n"
		log := "the node file comes from " + strings.NewReplacer("me:s3cret@", "", "{mac}", "02:00").Replace(address) + "\n"
		if got := string(withoutSecrets([]byte(cmdline+log), cmdline)); strings.Contains(got, "s3cret") || strings.Count(got, "files.test") != 2 || !strings.Contains(got, "console") {
			t.Errorf("got %s", got)
		}
	}
}

type unsealed struct{}

func (unsealed) Seal(_ string, plain []byte) []byte           { return plain }
func (unsealed) Open(_ string, sealed []byte) ([]byte, error) { return sealed, nil }
func (unsealed) Current([]byte) bool                          { return true }

func TestAudit_EndsEachLogWithItsVerdict(t *testing.T) {
	var logs []AuditLog
	for _, name := range []string{"whole", "gap"} {
		log := AuditLog{Dir: filepath.Join(t.TempDir(), name), Keys: unsealed{}}
		audit, err := admin.OpenAudit(log.Dir, log.Keys)
		check(t, err)
		for range 3 {
			check(t, audit.Append(admin.Record{}))
		}
		check(t, audit.Close())
		logs = append(logs, log)
	}
	segment := filepath.Join(logs[1].Dir, "00000000000000000001")
	text, err := os.ReadFile(segment)
	check(t, err)
	check(t, os.WriteFile(segment, bytes.Join(slices.Delete(bytes.SplitAfter(text, []byte("\n")), 1, 2), nil), 0o600))
	var out bytes.Buffer
	check(t, Audit(&out, append(logs, AuditLog{Dir: filepath.Join(t.TempDir(), "missing"), Keys: unsealed{}})...))
	var verdicts []api.AuditVerdict
	for line := range bytes.Lines(out.Bytes()) {
		var l api.AuditLine
		if check(t, json.Unmarshal(line, &l)); l.Verdict != nil {
			verdicts = append(verdicts, *l.Verdict)
		}
	}
	if len(verdicts) != 2 || verdicts[0] != (api.AuditVerdict{Log: "whole", First: 1, Last: 3}) || verdicts[1].Last != 1 || verdicts[1].Damage == "" {
		t.Errorf("the verdicts are %+v", verdicts)
	}
}
