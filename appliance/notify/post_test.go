package notify

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"skep/admin/api"
	"skep/admin/problems"
)

func TestNewNotifier_ChecksARequestWithoutRepeatingIt(t *testing.T) {
	const hook = "https://example.test/sesame"
	header := func(name, value string) api.NewNotifier {
		return api.NewNotifier{URL: hook, Headers: map[string]string{name: value}}
	}
	for _, tt := range []struct {
		req           api.NewNotifier
		format, fails string
	}{
		{req: api.NewNotifier{URL: hook + "\r\n"}, format: "json"},
		{req: api.NewNotifier{URL: "https://ntfy.sh/sesame"}, format: "ntfy"},
		{req: api.NewNotifier{URL: "https://hooks.slack.com/services/sesame"}, format: "slack"},
		{req: api.NewNotifier{URL: hook, Template: "\ufeff{\"a\":\r\n\"{{.Text}}\"}\r\n"}, format: "template"},
		{req: api.NewNotifier{URL: "https://ntfy.sh/"}, fails: "needs a topic"},
		{req: api.NewNotifier{URL: "ntfy.sh/sesame"}, fails: "invalid URL"},
		{req: api.NewNotifier{URL: "https://a:sesame/%zz"}, fails: "invalid URL"},
		{req: api.NewNotifier{URL: hook, Name: hook}, fails: "invalid notifier name"},
		{req: api.NewNotifier{URL: hook, Format: hook}, fails: "unknown format"},
		{req: api.NewNotifier{URL: hook, Format: "json", Template: "{}"}, fails: "either"},
		{req: api.NewNotifier{URL: hook, Template: `{{.Text`}, fails: "unclosed action"},
		{req: api.NewNotifier{URL: hook, Template: `"{{range .Resolved}}{{.Wat}}{{end}}"`}, fails: "Wat"},
		{req: api.NewNotifier{URL: hook, Template: `"{{(index .Problems 0).What}}"`}, fails: "out of range"},
		{req: api.NewNotifier{URL: hook, Template: `{"a": {{.Text}}}`}, fails: "not JSON"},
		{req: api.NewNotifier{URL: hook, Template: `{{range 9999999}}x{{end}}`}, fails: "larger"},
		{req: header("Bearer sesame", "x"), fails: "invalid header name"},
		{req: header("A", "sesame\nB: c"), fails: "invalid header value"},
		{req: header("host", "sesame"), fails: "cannot be set"},
	} {
		n, err := newNotifier(tt.req)
		if text := fmt.Sprint(err); (err != nil) != (tt.fails != "") || !strings.Contains(text, tt.fails) || strings.Contains(text, "sesame") {
			t.Errorf("%+v: %v", tt.req, err)
		} else if err == nil && n.Format != tt.format {
			t.Errorf("%+v: the format is %s", tt.req, n.Format)
		}
	}
}

func TestRender_KeepsTextsOfUsersAsText(t *testing.T) {
	const what = `a "b" \ <!channel> @here <http://x|y> &c=d é`
	m := newMessage(changes{begun: []entry{entryOf("k", problems.Problem{What: what + "\nResolved: \x1b\xff"})}}, "mé\r\nX: y", time.Now())
	if strings.ContainsAny(m.Text, "\n\x1b") {
		t.Errorf("the text is %q", m.Text)
	}
	rendered := func(req api.NewNotifier) (http.Header, []byte) {
		req.URL = "http://example.test/topic"
		n, err := newNotifier(req)
		if err != nil {
			t.Fatal(err)
		}
		h, body, err := render(n, m)
		if err != nil {
			t.Fatal(err)
		}
		return h, body
	}
	for want, req := range map[string]api.NewNotifier{
		"Problem: " + what: {},
		what:               {Template: `{"Text": "{{range .Problems}}{{.What}}{{end}}"}`},
		"&lt;!channel&gt; @\u200bhere &lt;http:\u200b//x|y&gt; &amp;c": {Format: "slack"},
	} {
		var got struct{ Text string }
		if _, body := rendered(req); json.Unmarshal(body, &got) != nil || !strings.Contains(got.Text, want) {
			t.Errorf("%+v: %s", req, body)
		}
	}
	h, body := rendered(api.NewNotifier{Format: "ntfy", Headers: map[string]string{"priority": "5"}})
	if h.Get("Title") != "Skep on m_  X: y: 1 new problem" || h.Get("Priority") != "5" || string(body) != m.Text {
		t.Errorf("ntfy: %q %q", h, body)
	}
	_, body = rendered(api.NewNotifier{Template: "m={{.Text}}", Headers: map[string]string{"content-type": "application/x-www-form-urlencoded"}})
	if form, err := url.ParseQuery(string(body)); err != nil || len(form) != 1 || form.Get("m") != m.Text {
		t.Errorf("a form: %s", body)
	}
}

func TestPost_FollowsNoRedirectAndShowsNoSecret(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "sesame1" || r.URL.Path != "/sesame2" {
			t.Errorf("got %s with the password %q", r.URL, password)
		}
		w.Header().Set("Location", "/elsewhere")
		w.WriteHeader(http.StatusTemporaryRedirect)
		_, _ = fmt.Fprint(w, "moved: ", r.URL.RequestURI(), " ", r.Header.Get("X-Key"), " ", r.Header.Get("Authorization"))
	}))
	defer server.Close()
	n, err := newNotifier(api.NewNotifier{
		URL: strings.Replace(server.URL, "//", "//me:sesame1@", 1) + "/sesame2?k=sesame3", Headers: map[string]string{"X-Key": "sesame4"},
	})
	if err != nil {
		t.Fatal(err)
	}
	answer, err := new(Service).post(t.Context(), n, testMessage("m1", time.Now()))
	if fmt.Sprint(err) != server.URL+" responded with 307 Temporary Redirect, and redirects are not followed" || answer.Body != "moved: /***?k=*** *** *** ***==" {
		t.Errorf("%+v, %v", answer, err)
	}
	server.Close()
	if _, err = new(Service).post(t.Context(), n, testMessage("m1", time.Now())); err == nil || strings.Contains(err.Error(), "sesame") {
		t.Errorf("without a server: %v", err)
	}
}

func TestPing_FailsIfTheBodyOfASuccessSaysThatItWasDiscarded(t *testing.T) {
	for body, want := range map[string]string{
		"OK":                "<nil>",
		"OK (rate limited)": "<nil>",
		`{"ok":true}`:       "<nil>",
		`{"id":"a"}`:        "<nil>",
		"OK (not found)\n":  "has no check with this URL",
		`{"ok":false,"error":"no channel sesame"}`: `refused the message: {"ok":false,"error":"no channel ***"}`,
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, body) }))
		n, err := newNotifier(api.NewNotifier{Format: formatHeartbeat, URL: server.URL + "/sesame"})
		if err != nil {
			t.Fatal(err)
		}
		s := &Service{Name: func() string { return "m1" }}
		if _, err = s.ping(t.Context(), n, "all is well"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %s", body, err, want)
		}
		server.Close()
	}
}

func TestEntryOf_KeepsTheLinkAtTheEndOfALongProblem(t *testing.T) {
	const link = "see https://ca.test/docs/rate-limits"
	long := strings.Repeat("too many orders ", 100) + link
	reported := problems.Shorten([]problems.Problem{{What: long}})[0]
	for _, p := range []problems.Problem{{What: long}, reported} {
		if got := entryOf("k", p).What; len(got) > maxLine || !strings.HasSuffix(got, link) {
			t.Errorf("got %q", got)
		}
	}
}
