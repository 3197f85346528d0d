package config_test

import (
	"strings"
	"testing"

	"skep/admin/config"
)

func TestGenericResources_AreChecked(t *testing.T) {
	for items, want := range map[string]string{
		"{kind: gpu, name: a}, {kind: gpu, name: b}, {kind: seat, count: 2}": "",
		"{kind: gpu}":                                 "either name or count",
		"{name: a}":                                   "want kind",
		"{kind: gpu, name: a, count: 1}":              "either name or count",
		"{kind: gpu, count: 0}":                       "count: 0; want a number from 1",
		"{kind: gpu, name: 'a,b'}":                    "letters, digits",
		"{kind: gpu, name: a}, {kind: gpu, name: a}":  "listed twice",
		"{kind: gpu, name: a}, {kind: gpu, count: 1}": "listed twice",
		"{kind: gpu, name: a}, {kind: GPU, name: b}":  "want one spelling",
		"{kind: gpu, name: a, devices: [card0]}":      "want /dev/NAME",
		strings.Repeat("{},", 257):                    "want at most 256",
	} {
		_, err := config.Parse([]byte("swarm: {generic_resources: ["+items+"]}"), "swarm.yaml")
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", items, err, want)
		}
	}
}

func TestParseDevice(t *testing.T) {
	for text, want := range map[string]string{
		"/dev/a": "/dev/a /dev/a rwm", "/dev/a:r": "/dev/a /dev/a r", "/dev/a:/b": "/dev/a /b rwm", "/dev/a:/b:rw": "/dev/a /b rw",
		"": "", "r": "", "/dev/a:": "", "/dev/a:x": "", "/dev/a:/b:/c": "",
	} {
		d, ok := config.ParseDevice(text)
		if ok != (want != "") || ok && d.Host+" "+d.Container+" "+d.Access != want {
			t.Errorf("%q: got %v, %v; want %q", text, d, ok, want)
		}
	}
}
