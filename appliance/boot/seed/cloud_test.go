package seed

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"skep/store/needs"
)

const droplet = `{"hostname": "wrk1", "user_data": "swarm: {init: }\n", "dns": {"nameservers": ["192.0.2.53"]}, "interfaces": {
"public": [{"mac": "04:01:00:00:00:01", "ipv4": {"ip_address": "203.0.113.7", "netmask": "255.255.255.0", "gateway": "203.0.113.1"},
	"ipv6": {"ip_address": "2001:DB8::7", "cidr": 64, "gateway": "2001:DB8::1"}, "anchor_ipv4": {"ip_address": "10.17.0.9", "netmask": "255.255.0.0", "gateway": "10.17.0.1"}}],
"private": [{"mac": "04:01:00:00:00:02", "ipv4": {"ip_address": "10.132.0.5", "netmask": "255.255.0.0", "gateway": "0.0.0.0"}}]}}`

// standIn serves documents by "METHOD URI" to requests that have a header, "NAME: VALUE".
func standIn(t *testing.T, header string, documents files) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, value, _ := strings.Cut(header, ": ")
		if r.Method == http.MethodPut {
			name, value = "X-aws-ec2-metadata-token-ttl-seconds", "300"
		}
		text, ok := documents[r.Method+" "+r.RequestURI]
		if r.Header.Get(name) != value {
			w.WriteHeader(http.StatusUnauthorized)
		} else if !ok {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = io.WriteString(w, text)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func TestFetch_SpeaksEachPlatformsProtocol(t *testing.T) {
	const gcp = "GET /computeMetadata/v1/instance/"
	plain := want{nodeFile: nodeFile, hostname: "wrk1"}
	for _, c := range []struct {
		platform  Platform
		header    string
		documents files
		want      want
	}{
		{AWS, "X-aws-ec2-metadata-token: T", files{"PUT /latest/api/token": "T", "GET /latest/user-data": gz(nodeFile), "GET /latest/meta-data/local-hostname": "wrk1.ec2.internal"}, plain},
		{AWS, "X-aws-ec2-metadata-token: T", files{"PUT /latest/api/token": "T"}, want{}},
		{GCP, "Metadata-Flavor: Google", files{gcp + "hostname": "wrk1.c.p.internal", gcp + "attributes/user-data": b64(nodeFile), gcp + "attributes/user-data-encoding": "base64"}, plain},
		{GCP, "Metadata-Flavor: Google", files{gcp + "hostname": "wrk1"}, want{hostname: "wrk1"}},
		{Azure, "Metadata: true", files{"GET /metadata/instance/compute?api-version=2021-08-01": `{"name": "set_0", "osProfile": {"computerName": "wrk1"}, "userData": "` + b64(nodeFile) + `"}`}, plain},
		{Hetzner, "", files{"GET /hetzner/v1/userdata": nodeFile, "GET /hetzner/v1/metadata": `hostname: wrk1
network-config:
  version: 1
  config:
  - {type: physical, name: eth0, mac_address: 96:00:00:00:00:01, subnets: [{ipv4: true, type: dhcp}, {ipv6: true, type: static, address: "2001:db8::1/64", gateway: "fe80::1"}]}
`}, want{nodeFile: nodeFile, hostname: "wrk1", interfaces: `{match: {mac: "96:00:00:00:00:01"}, dhcp: true, addresses: ["2001:db8::1/64"], gateway: "fe80::1"}`}},
		{DigitalOcean, "", files{"GET /metadata/v1.json": droplet}, want{nodeFile: nodeFile, hostname: "wrk1", interfaces: `
			{match: {mac: "04:01:00:00:00:01"}, addresses: [203.0.113.7/24, "2001:db8::7/64", 10.17.0.9/16], gateway: [203.0.113.1, "2001:db8::1"], dns: [192.0.2.53]},
			{match: {mac: "04:01:00:00:00:02"}, addresses: [10.132.0.5/16]}`}},
	} {
		t.Run(string(c.platform), func(t *testing.T) {
			s, err := Cloud{c.platform, standIn(t, c.header, c.documents)}.Fetch(t.Context())
			check(t, err)
			c.want.compare(t, s)
			if _, err := (Cloud{c.platform, standIn(t, "Other: x", nil)}).Fetch(t.Context()); !strings.Contains(fmt.Sprint(err), "401") && c.platform != AWS { // whose token has another header
				t.Errorf("a refusal is %v", err)
			}
		})
	}
}

func TestReportReady_AnswersTheGoalState(t *testing.T) {
	reports := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch r.Header.Get("X-Ms-Version") + " " + r.Method + " " + r.RequestURI + " " + r.Header.Get("Content-Type") {
		case "2012-11-30 GET /machine/?comp=goalstate ":
			_, _ = io.WriteString(w, "<GoalState><Incarnation>3</Incarnation><Container><ContainerId>c</ContainerId>"+
				"<RoleInstanceList><RoleInstance><InstanceId>i</InstanceId></RoleInstance></RoleInstanceList></Container></GoalState>")
		case "2012-11-30 POST /machine?comp=health text/xml; charset=utf-8":
			reports <- string(body)
		default:
			w.WriteHeader(http.StatusBadRequest)
		}
	}))
	defer server.Close()
	check(t, Cloud{Azure, server.Listener.Addr().String()}.ReportReady(t.Context()))
	const report = "<Health><GoalStateIncarnation>3</GoalStateIncarnation><Container><ContainerId>c</ContainerId><RoleInstanceList><Role>" +
		"<InstanceId>i</InstanceId><Health><State>Ready</State></Health></Role></RoleInstanceList></Container></Health>"
	if got := <-reports; !strings.HasSuffix(got, report) {
		t.Errorf("the report is %s", got)
	}
}

func TestDetect_KnowsPlatformsByTheirFirmware(t *testing.T) {
	for _, c := range []struct {
		dmi  files
		want Platform
	}{
		{files{"sys_vendor": "Amazon EC2\n"}, AWS},
		{files{"sys_vendor": "Xen\n", "bios_version": "4.11.amazon\n"}, AWS},
		{files{"sys_vendor": "Google\n", "product_name": "Google Compute Engine\n"}, GCP},
		{files{"sys_vendor": "Microsoft Corporation\n", "chassis_asset_tag": azureAssetTag + "\n"}, Azure},
		{files{"sys_vendor": "Microsoft Corporation\n"}, None},
		{files{"sys_vendor": "Hetzner\n"}, Hetzner},
		{files{"sys_vendor": "DigitalOcean\n"}, DigitalOcean},
		{files{"sys_vendor": "VMware, Inc.\n"}, VMware},
		{nil, None},
	} {
		if got := Detect(c.dmi.fs()); got != c.want {
			t.Errorf("%v is %q", c.dmi, got)
		}
	}
}

func TestFromURL_RepeatsRequestsAndHidesSecrets(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case requests.Add(1) == 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.URL.Path == "/52:54:00:00:00:01.yaml":
			http.Redirect(w, r, "/worker", http.StatusFound)
		case r.URL.Path == "/worker":
			_, _ = io.WriteString(w, nodeFile)
		case r.URL.Path == "/large":
			_, _ = w.Write(make([]byte, maxSize+1))
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	defer server.Close()
	base := strings.Replace(server.URL, "//", "//user:secret@", 1)
	s, err := FromURL(t.Context(), base+"/{mac}.yaml?key=secret", "52:54:00:00:00:01")
	check(t, err)
	want{nodeFile: nodeFile}.compare(t, s)
	for address, problem := range map[string]string{base + "/none?secret": "404", base + "/large": "larger than", "tftp://secret/x": "expected http://"} {
		_, err := FromURL(t.Context(), address, "")
		if text := fmt.Sprint(err, s.Source); !strings.Contains(text, problem) || strings.Contains(text, "secret") {
			t.Errorf("%s: %s", address, text)
		}
	}
}

func TestFromVMware_ReadsGuestInfo(t *testing.T) {
	const layout = "0000001e" + "00000001" + "00000001" + "0000000100000000" + "00000002" + "00000002" + "00000002" + "6869"
	if got := hex.EncodeToString(packet("hi")); got != layout {
		t.Errorf("a packet is %s", got)
	}
	const network = "{version: 2, ethernets: {ens192: {addresses: [10.0.0.5/24]}}}"
	for _, metadata := range []string{
		"local-hostname: wrk1\nnetwork: " + network,
		`{"local-hostname": "wrk1", "network": "` + b64(gz(network)) + `", "network.encoding": "gzip+base64"}`,
	} {
		info := files{"userdata": b64(gz(nodeFile)), "userdata.encoding": "gzip+base64", "metadata": metadata}
		s, err := FromVMware(t.Context(), func(context.Context) (io.ReadWriteCloser, error) {
			guest, host := net.Pipe()
			go func() {
				question, _ := readPacket(host)
				answer := "0 No value found"
				if value, ok := info[strings.TrimPrefix(string(question), "info-get guestinfo.")]; ok {
					answer = "1 " + value
				}
				_, _ = host.Write(packet(answer))
			}()
			return guest, nil
		})
		check(t, err)
		want{nodeFile: nodeFile, hostname: "wrk1", interfaces: "{match: {name: eth0}, addresses: [10.0.0.5/24]}"}.compare(t, s)
	}
}

func TestBootstrap_IsLinkLocalOnlyWithoutDHCP(t *testing.T) {
	needs.Modules(t)
	network := Cloud{Platform: DigitalOcean}.Bootstrap()
	want{interfaces: "{match: {name: eth0}, addresses: [169.254.0.1/16]}"}.compare(t, Seed{Network: &network})
	for _, c := range []Cloud{{Platform: AWS}, {DigitalOcean, "192.0.2.1:80"}} {
		if got := c.Bootstrap(); len(got.Interfaces) > 0 {
			t.Errorf("%v needs %v", c, got)
		}
	}
}
