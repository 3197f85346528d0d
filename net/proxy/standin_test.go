package proxy_test

import (
	"strings"
	"testing"

	pt "skep/net/proxy/proxytest"
	"skep/store/httpspec"
)

func TestServer_AnswersChallengesOverTLS(t *testing.T) {
	b := pt.Backend(t, pt.Says("ok"))
	c := pt.Config(pt.Route("a.test", "/", b), pt.Route("new.test", "/", b))
	c.Routes[1].TLS = httpspec.Auto
	c.Challenges = map[string]string{"token": "answer"}
	serve(t, c)
	authority := pt.Client(t, false)
	for url, want := range map[string]string{
		"https://a.test" + httpspec.ChallengePath + "token":   "answer",
		"https://new.test" + httpspec.ChallengePath + "token": "answer",
		"https://new.test/": "421",
		"https://unknown.test" + httpspec.ChallengePath + "token": "unrecognized name",
	} {
		if got := pt.Get(authority, url); !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %s, want %s", url, got, want)
		}
	}
}
