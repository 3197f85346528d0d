package redact

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

// serve returns what is left of a reply that is written in pieces.
func serve(contentType string, pieces ...string) string {
	reply := httptest.NewRecorder()
	Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", contentType)
		for _, piece := range pieces {
			_, _ = io.WriteString(w, piece)
		}
	})).ServeHTTP(reply, httptest.NewRequest(http.MethodGet, "/", nil))
	return reply.Body.String()
}

func TestHandler_HidesValuesAndKeepsTheRest(t *testing.T) {
	for sent, want := range map[string]string{
		`[{"Config":{"Env":["A=b=c","B","C="]}}]`:               `[{"Config":{"Env":["A=***","B","C=***"]}}]`,
		`{"Args":["-p","x"],"Cmd":null,"Command":"sh -c x"}`:    `{"Args":["***","***"],"Cmd":null,"Command":"***"}`,
		`{"Labels":{"o":"kept","skep.pre-deploy":"migrate x"}}`: `{"Labels":{"o":"kept","skep.pre-deploy":"***"}}`,
		`{"Options":{"o":"password=x","type":"cifs"}}`:          `{"Options":{"o":"***","type":"cifs"}}`,
		`{"Data":"kept","Spec":{"Data":"eA=="}}`:                `{"Data":"kept","Spec":{"Data":"Kioq"}}`,
		`{"Action":"exec_start: psql x"}`:                       `{"Action":"exec_start: ***"}`,
		`{"Action":"health_status: healthy"}`:                   `{"Action":"health_status: healthy"}`,
		`{"Args":[],"Path":"a -p x"}`:                           `{"Args":[],"Path":"***"}`,
		`{"Log":[{"Output":"x"}],"Path":"/"}`:                   `{"Log":[{"Output":"***"}],"Path":"/"}`,
		`{"Details":["failed: exec: \"a -p x\": not found"]}`:   `{"Details":["failed: exec: \"***"]}`,
		`{"Message":"its health check said: x"}`:                `{"Message":"its health check said: ***"}`,
		`{"Err":"expanding env \"A=x{{\": bad"}`:                `{"Err":"expanding env \"***"}`,
		`{"timeNano":1799214113123456789}`:                      `{"timeNano":1799214113123456789}`,
	} {
		if got := serve("application/json", sent); got != want+"\n" {
			t.Errorf("%s became %s", sent, got)
		}
	}
}

func TestHandler_ReadsAStreamWhereverItIsCut(t *testing.T) {
	const (
		stream = "{\"Env\":[\"A=x\"]}\n{\n \"Cmd\": [\"x\"]\n}\n{\"Env\":[\"B=x"
		want   = "{\"Env\":[\"A=***\"]}\n{\"Cmd\":[\"***\"]}\n"
	)
	for cut := range len(stream) {
		if got := serve("application/x-ndjson", stream[:cut], stream[cut:]); got != want {
			t.Errorf("cut at %d: got %q", cut, got)
		}
	}
	if got := serve("text/plain", stream); got != stream {
		t.Errorf("a log became %q", got)
	}
}

func TestIsHidden(t *testing.T) {
	for path, want := range map[string]bool{
		"TaskTemplate.ContainerSpec.Env.a.b":                                        true,
		"TaskTemplate.ContainerSpec.Healthcheck.Test":                               true,
		"TaskTemplate.ContainerSpec.Mounts[0].VolumeOptions.DriverConfig.Options.o": true,
		"Labels.skep.pre-deploy":                                                    true,
		"Labels.skep.pre-deploy.timeout":                                            false,
		"Labels.my.Env":                                                             false,
		"TaskTemplate.ContainerSpec.Image":                                          false,
	} {
		if IsHidden(path) != want {
			t.Errorf("%s: hidden is %v", path, !want)
		}
	}
}
