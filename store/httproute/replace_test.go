package httproute_test

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/httproute"
	"skep/store/object"
)

func TestCheckSecret_RefusesWhatARouteCannotUse(t *testing.T) {
	now := time.Now()
	data := func(left time.Duration, names ...string) []byte {
		cert, key := pair(t, now.Add(left), names...)
		return []byte(cert + key)
	}
	inShop := func(labels string) swarm.ServiceSpec {
		s := spec("shop_web", "port=80 tls=secret:cert "+labels)
		s.Labels["com.docker.stack.namespace"] = "shop"
		return s
	}
	s := state(t, map[string]string{"cert": string(data(time.Hour, "a.test", "www.test"))}, inShop("host=a.test redirect=www.test"))
	for name, c := range map[string]struct {
		secret, deploy string
		data           []byte
		want           string
	}{
		"renewed":               {secret: "cert", data: data(time.Hour, "*.test")},
		"without the redirect":  {secret: "cert", data: data(time.Hour, "a.test"), want: "service shop_web: label skep.http.tls: the certificate in secret cert is not for www.test"},
		"expired":               {secret: "cert", data: data(-time.Hour, "a.test", "www.test"), want: "expired on"},
		"in the other's place":  {secret: "shop_cert", data: data(time.Hour, "b.test"), want: "is not for"},
		"by its own deploy":     {secret: "cert", deploy: "shop", data: data(time.Hour, "b.test")},
		"expired, by a deploy":  {secret: "cert", deploy: "shop", data: data(-time.Hour, "b.test"), want: "expired on"},
		"by another's deploy":   {secret: "cert", deploy: "blog", data: data(time.Hour, "b.test"), want: "is not for"},
		"that no route has yet": {secret: "other", data: []byte("text")},
	} {
		verdict(t, name, httproute.CheckSecret(s, c.secret, c.data, c.deploy, now), c.want)
	}
	d := httproute.Draft{State: s, Secrets: map[string][]byte{"cert": data(time.Hour, "b.test")}}
	verdict(t, "a deploy that keeps the hosts", d.CheckSecrets(now), "is not for")
	d.Services = map[string]*object.Service{"shop_web": {Service: swarm.Service{Spec: inShop("host=b.test")}}}
	verdict(t, "a deploy that changes them", d.CheckSecrets(now), "")
}

func TestByDNS_GoesByWholeLabels(t *testing.T) {
	p := &object.Proxy{DNS: []object.DNSProvider{{Zone: "a.test"}, {Zone: "acme.a.test", Options: map[string]string{httproute.OptionFor: "b.test"}}}}
	for host, want := range map[string]bool{"a.test": true, "*.a.test": true, "x.b.test": true, "aa.test": false, "*.test": false} {
		if got := httproute.ByDNS(p, host); got != want {
			t.Errorf("%s: got %v", host, got)
		}
	}
	if got := httproute.Provider(p, "x.acme.a.test"); got != &p.DNS[1] {
		t.Errorf("got the provider %v", got)
	}
}
