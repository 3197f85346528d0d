package httproute_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/httproute"
	"skep/store/object"
	"skep/store/storetest"
)

const hash = "$2y$05$abcdefghijklmnopqrstuuQ0vJ1zO5tqk1l1mRzC0l9Yy0o0o0o0o"

// spec returns a service with labels, which are KEY=VALUE without the proxy's prefix.
func spec(name, labels string) (s swarm.ServiceSpec) {
	s.Name, s.Labels, s.TaskTemplate.ContainerSpec = name, map[string]string{}, &swarm.ContainerSpec{}
	for pair := range strings.FieldsSeq(labels) {
		key, value, _ := strings.Cut(pair, "=")
		s.Labels["skep.http."+key] = value
	}
	return s
}

func pair(t *testing.T, until time.Time, names ...string) (cert, key string) {
	t.Helper()
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: names, NotAfter: until}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, _ := x509.MarshalPKCS8PrivateKey(private)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}))
}

// state has the proxy, some secrets, and services.
func state(t *testing.T, secrets map[string]string, specs ...swarm.ServiceSpec) *store.Snapshot {
	t.Helper()
	s := storetest.New(t)
	s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "c", Format: object.CurrentFormat}) })
	return s.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Proxy{ID: object.ProxyID, Enabled: true})
		for name, data := range secrets {
			secret := &object.Secret{}
			secret.ID, secret.Spec.Name, secret.Spec.Data = "id-"+name, name, []byte(data)
			tx.Create(secret)
		}
		for _, one := range specs {
			store.CreateService(tx, one, nil)
		}
	})
}

func verdict(t *testing.T, name string, err error, want string) {
	t.Helper()
	if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
		t.Errorf("%s: got %v, want %q", name, err, want)
	}
}

func TestCheck_ComparesWithOtherServices(t *testing.T) {
	d := httproute.Draft{State: state(t, nil, spec("shop", "host=a.test port=80 redirect=www.test"), spec("moved", "host=m.test port=80"))}
	d.Services = map[string]*object.Service{"moved": {Service: swarm.Service{Spec: spec("moved", "host=n.test port=80")}}}
	for labels, want := range map[string]string{
		"host=b.test":                      "",
		"host=a.test path=/api":            "",
		"host=*.test tls=internal":         "",
		"host=*.test":                      "label skep.http.tls: *.test is a wildcard",
		"host=m.test":                      "",
		"host=n.test":                      "n.test is already in use by service moved",
		"host=b.test,A.test.":              "label skep.http.host: a.test is already in use by service shop",
		"host=www.test path=/api":          "already in use by service shop",
		"host=b.test redirect=a.test":      "label skep.http.redirect: a.test is already in use by service shop",
		"host=a.test path=/api tls=off":    "label skep.http.tls: a.test is also served by service shop",
		"host=b.test auth=nothing":         "label skep.http.auth: secret nothing not found",
		"host=b.test tls=secret:something": "label skep.http.tls: secret something not found",
	} {
		verdict(t, labels, d.Check(nil, spec("new", "port=80 "+labels), time.Now()), want)
	}
	verdict(t, "its own host", d.Check(nil, spec("shop", "host=a.test port=81"), time.Now()), "")
}

func TestCheck_RefusesWhatCannotWork(t *testing.T) {
	d := httproute.Draft{State: state(t, nil)}
	publish := func(p swarm.PortConfig) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{p}} }
	}
	for want, change := range map[string]func(*swarm.ServiceSpec){
		"label skep.http.port is among the container's labels": func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Labels = map[string]string{"skep.http.port": "80"}
		},
		"a job cannot have HTTP routes": func(s *swarm.ServiceSpec) { s.Mode.GlobalJob = &swarm.GlobalJob{} },
		"label skep.ingress.ipv6:":      func(s *swarm.ServiceSpec) { s.Labels["skep.ingress.ipv6"] = "on" },
		"port '80' is already":          publish(swarm.PortConfig{PublishedPort: 80}),
		"port '443' is already":         publish(swarm.PortConfig{PublishedPort: 443, PublishMode: swarm.PortConfigPublishModeHost}),
		"":                              publish(swarm.PortConfig{PublishedPort: 443, Protocol: "udp"}),
	} {
		s := spec("new", "host=a.test port=80")
		change(&s)
		verdict(t, want, d.Check(nil, s, time.Now()), want)
	}
	stored := spec("old", "note=by-an-earlier-version")
	verdict(t, "labels that stay", d.Check(&object.Service{Service: swarm.Service{Spec: stored}}, stored, time.Now()), "")
}

func asWindowsSaves(text string) string {
	saved := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(strings.ReplaceAll(text, "\n", "\r\n"))) {
		saved = append(saved, byte(unit), byte(unit>>8))
	}
	return string(saved)
}

func TestCheck_ReadsSecretsAsPeopleSaveThem(t *testing.T) {
	now := time.Now()
	cert, key := pair(t, now.Add(time.Hour), "a.test", "*.b.test")
	oldCert, oldKey := pair(t, now.Add(-time.Hour), "a.test")
	nameless, namelessKey := pair(t, now.Add(time.Hour))
	var many strings.Builder
	for i := range 450 {
		fmt.Fprintf(&many, "user%d:%s\n", i, hash)
	}
	const tls, auth = "host=a.test tls=secret:s", "host=a.test auth=s"
	for _, c := range []struct{ labels, data, want string }{
		{tls, cert + key, ""},
		{tls, "Bag Attributes\n" + key + "\n" + cert, ""},
		{tls, strings.TrimSpace(cert) + key, ""},
		{tls, "\xef\xbb\xbf" + cert + "\xef\xbb\xbf" + key, ""},
		{tls, asWindowsSaves(cert + key), ""},
		{"host=*.b.test,c.b.test tls=secret:s", cert + key, ""},
		{"host=b.test tls=secret:s", cert + key, `is not for b.test, but for "a.test, *.b.test"`},
		{tls, nameless + namelessKey, "has no subjectAltName"},
		{tls, cert, "must have a certificate and its private key"},
		{tls, cert + oldKey, "must begin with the certificate that its key belongs to"},
		{tls, cert + strings.ReplaceAll(key, "PRIVATE", "ENCRYPTED PRIVATE"), "has a password-protected key"},
		{tls, oldCert + oldKey, "expired on"},
		{tls, strings.Repeat(cert, 200) + key, "has more than 32 KiB"},
		{auth, "# staff\n\n ann:" + hash + " \nbob:" + hash, ""},
		{auth, asWindowsSaves("ann:" + hash + "\n"), ""},
		{auth, "ann:" + hash + "\nbob:sesame", "line 2: expected NAME:HASH"},
		{auth, "ann:" + strings.ReplaceAll(hash, "$", "$$"), "line 1: expected NAME:HASH"},
		{auth, "ann:" + strings.Replace(hash, "05", "20", 1), "cost 20"},
		{auth, "ann:" + hash + "\nann:" + hash, "line 2: an earlier line"},
		{auth, "\n", "has no user"},
		{auth + " b.host=b.test b.port=80 b.auth=s", many.String(), "limited to 56 KiB"},
	} {
		d := httproute.Draft{State: state(t, map[string]string{"s": c.data})}
		err := d.Check(nil, spec("new", "port=80 "+c.labels), now)
		if verdict(t, fmt.Sprintf("%s %.40q", c.labels, c.data), err, c.want); err != nil && strings.Contains(err.Error(), "sesame") {
			t.Errorf("the error has the secret's data: %v", err)
		}
	}
}

func TestSecretsOf_PrefersThatOfTheStack(t *testing.T) {
	web := spec("shop_web", "host=a.test port=80 auth=users tls=secret:cert")
	web.Labels["com.docker.stack.namespace"] = "shop"
	s := state(t, map[string]string{"users": "", "shop_users": "", "cert": "", "other": ""}, web)
	svc, _ := s.Services.Find("shop_web")
	for name, want := range map[string]bool{"users": false, "shop_users": true, "cert": true, "other": false} {
		if got := slices.Contains(httproute.SecretsOf(s, svc), "id-"+name); got != want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
