package engine_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/admin/api"
	"skep/store"
	"skep/store/object"
)

const firstDirectory = "https://127.0.0.1/first"

// certified returns a manager whose service web has a certificate for a.test, after a change to that.
func certified(t *testing.T, change func(*object.Certificate)) *manager {
	t.Helper()
	m := updated(t)
	m.ok(t, "POST", api.HTTPEnablePath, `{"Directory":"`+firstDirectory+`"}`, &struct{}{})
	m.ok(t, "POST", "/services/create", routedService("web", "a.test", ""), &struct{}{})
	c := &object.Certificate{ID: "auto/a.test", Host: "a.test", Mode: "auto", Chain: []byte("chain"), Directory: firstDirectory}
	c.NotBefore, c.NotAfter = time.Now().UnixNano(), time.Now().AddDate(0, 3, 0).UnixNano()
	c.Order.Directory = firstDirectory
	change(c)
	m.store.Write(t, func(tx *store.Tx) { tx.Create(c) })
	return m
}

func TestSites_AnotherDirectoryIsConfirmedFirst(t *testing.T) {
	const staging = `{"Directory":"https://127.0.0.1/staging"`
	m := certified(t, func(*object.Certificate) {})
	if status, _, got := m.call(t, "POST", api.HTTPEnablePath, staging+`}`); status != 409 || !strings.Contains(message(t, got), "certificates of a.test") {
		t.Errorf("got %d %s", status, got)
	}
	m.ok(t, "POST", api.HTTPEnablePath, staging+`,"Replace":true}`, &struct{}{})
	m.ok(t, "POST", api.HTTPEnablePath, `{"Directory":"`+firstDirectory+`"}`, &struct{}{}) // the certificate is of that one

	expired := certified(t, func(c *object.Certificate) { c.NotAfter = 1 })
	expired.ok(t, "POST", api.HTTPEnablePath, staging+`}`, &struct{}{})
}

func TestSites_RenewalsKeepToTheLimits(t *testing.T) {
	now := time.Now().UnixNano()
	five := []int64{now, now, now, now, now}
	for name, c := range map[string]struct {
		change  func(*object.Certificate)
		refused bool
	}{
		"our own backoff":   {change: func(c *object.Certificate) { c.Failed, c.NotUntil = five[:1], now+int64(2*time.Minute) }},
		"a Retry-After":     {change: func(c *object.Certificate) { c.NotUntil = now + int64(time.Hour) }, refused: true},
		"five failures":     {change: func(c *object.Certificate) { c.Failed = five }, refused: true},
		"five certificates": {change: func(c *object.Certificate) { c.Issued = five }, refused: true},
	} {
		m := certified(t, c.change)
		var reply []api.Renewing
		m.ok(t, "POST", api.HTTPRenewPath, `{"Names":["A.test.","web"]}`, &reply)
		stored, _ := m.store.Snapshot().Certificates.Get("auto/a.test")
		if asked := stored.Asked != 0 && stored.NotUntil == 0; len(reply) != 1 || (reply[0].Refused != "") != c.refused || asked == c.refused {
			t.Errorf("%s: got %+v and %+v", name, reply, stored)
		}
	}
}

func TestSites_BadCredentialsAndNamesAreRefused(t *testing.T) {
	m := certified(t, func(*object.Certificate) {})
	for _, c := range []struct{ path, body, want string }{
		{api.HTTPRenewPath, `{"Names":["b.test"]}`, `"b.test" is not a host`},
		{api.HTTPEnablePath, `{"Binding":{"KeyID":"k","HMAC":"not base64"}}`, "eab-hmac-file: "},
		{api.DNSAddPath, `{"Zone":"*.a.test","Kind":"rfc2136"}`, "zone: "},
		{api.DNSAddPath, `{"Zone":"a.test","Kind":"rfc2136","Options":{"image":"x"}}`, "image: "},
		{api.DNSAddPath, `{"Zone":"a.test","Kind":"rfc2136","Options":{"for":"b.test,"}}`, "for: "},
		{api.DNSAddPath, `{"Zone":"a.test","Kind":"command"}`, "image: "},
		{api.DNSAddPath, `{"Zone":"a.test","Kind":"command","Timeout":-1}`, "timeout: "},
		{api.DNSRemovePath, `{"Zone":"a.test"}`, "has no DNS provider"},
	} {
		if status, _, got := m.call(t, "POST", c.path, c.body); status < 400 || !strings.Contains(message(t, got), c.want) {
			t.Errorf("%s: got %d %s", c.body, status, got)
		}
	}
}

// Without its label, the secret could be given to any service, and would stay for ever.
func TestSites_TheSecretOfADNSCommandKeepsItsLabels(t *testing.T) {
	m := updated(t)
	secret := new(object.Secret)
	secret.ID = "credentials"
	secret.Spec.Name = "skep-dns-abcdefgh"
	secret.Spec.Labels = map[string]string{"skep.dns.zone": "a.test"}
	secret.Spec.Data = []byte("token")
	stored, _ := m.store.Write(t, func(tx *store.Tx) { tx.Create(secret) }).Secrets.Get(secret.ID)
	path := fmt.Sprint("/secrets/credentials/update?version=", stored.Version.Index)
	if status, _, got := m.call(t, "POST", path, `{"Labels":{}}`); status != 400 || !strings.Contains(message(t, got), "DNS provider") {
		t.Errorf("got %d %s", status, got)
	}
}
