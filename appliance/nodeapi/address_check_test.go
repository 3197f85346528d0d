package nodeapi

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"skep/admin/config"
	"skep/pki"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func node(name string) *object.Node {
	n := new(object.Node)
	n.ID, n.Status.Addr = name, "10.0.0.1"
	return n
}

func TestAdd_RefusesWithTheReason(t *testing.T) {
	s := storetest.New(t).Write(t, func(tx *store.Tx) {
		tx.Create(&object.Cluster{ID: "swarm"})
		if err := tx.Require(object.CurrentFormat); err != nil {
			t.Fatal(err)
		}
		tx.Create(node("w1"))
		tx.Create(&object.Address{ID: "fd00::50"})
	})
	subnets := []netip.Prefix{netip.MustParsePrefix("10.0.0.0/23"), netip.MustParsePrefix("fd00::/64")}
	check := func(text string) error {
		a, err := parse(text)
		if err == nil {
			err = checkRoom(s, a)
		}
		if err == nil {
			_, err = candidatesOf(a, []surveyed{
				{node: node("w1"), survey: survey{Subnets: subnets, Own: text == "fd00::1"}}, {node: node("w2"), missing: "does not respond"},
			})
		}
		return err
	}
	for text, want := range map[string]string{
		"10.0.0.50":        "<nil>",
		"10.0.0.255":       "<nil>",
		"::ffff:10.0.0.50": "<nil>",
		"fd00::51":         "<nil>",
		"":                 "is not an IP address",
		"www.example.com":  "is not an IP address",
		"10.0.0.50:80":     "is not an IP address",
		"10.0.0.50/24":     "is a subnet: expected a single address without a prefix length, such as 10.0.0.50",
		"127.0.0.2":        "cannot be a floating IP",
		"0.0.0.0":          "cannot be a floating IP",
		"224.0.0.1":        "cannot be a floating IP",
		"fe80::1":          "cannot be a floating IP",
		"fd00::51%eth0":    "cannot be a floating IP",
		"FD00:0::50":       "fd00::50 is already a floating IP",
		"10.0.0.1":         "node w1's own address",
		"fd00::1":          "node w1's own address",
		"10.0.0.0":         "network address of 10.0.0.0/23",
		"fd00::":           "network address of fd00::/64",
		"10.0.1.255":       "broadcast address of 10.0.0.0/23",
		"10.0.2.1":         "choose one in 10.0.0.0/23 or fd00::/64; w2 does not respond",
	} {
		if got := fmt.Sprint(check(text)); !strings.Contains(got, want) {
			t.Errorf("%q: %s; want %q", text, got, want)
		}
	}
}

func TestCheckRoom_LimitsTheNumber(t *testing.T) {
	s := storetest.New(t).Write(t, func(tx *store.Tx) {
		tx.Create(&object.Cluster{ID: "swarm"})
		if err := tx.Require(object.CurrentFormat); err != nil {
			t.Fatal(err)
		}
		for i := range maxAddresses {
			tx.Create(&object.Address{ID: fmt.Sprint("10.0.1.", i)})
		}
	})
	if err := checkRoom(s, netip.MustParseAddr("10.0.0.50")); !strings.Contains(fmt.Sprint(err), "which is the limit") {
		t.Error(err)
	}
}

func TestNoAPI_SaysWhyAContextWouldFail(t *testing.T) {
	cert := func(host string) config.TLS {
		text, _, err := pki.SelfSigned([]string{host}, time.Now(), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		return config.TLS{Cert: config.Material(text)}
	}
	issuing := config.TLS{ServerCA: "/etc/skep/server-ca.pem"}
	for _, c := range []struct {
		network, listen string
		tls             config.TLS
		want            string
	}{
		{network: "unix", listen: "/run/skep.sock"},
		{network: "tcp", listen: ":2376", tls: issuing},
		{network: "tcp", listen: "0.0.0.0:2376", tls: cert("10.0.0.50")},
		{network: "tcp", listen: "10.0.0.1:2376", tls: issuing, want: "listens on one address only"},
		{network: "tcp", listen: ":2376", want: "self-signed"},
		{network: "tcp", listen: ":2376", tls: cert("10.0.0.1"), want: "does not cover the address"},
	} {
		got := noAPI(config.Admin{Listen: []config.Listener{{Network: c.network, Address: c.listen}}, TLS: c.tls}, netip.MustParseAddr("10.0.0.50"))
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: %q, want %q", c.listen, got, c.want)
		}
	}
}
