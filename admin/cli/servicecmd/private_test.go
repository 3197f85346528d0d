package servicecmd

import (
	"strings"
	"testing"

	"skep/store/labelspec"
)

func TestWithPrivate_KeepsOtherPortsAsTheyAre(t *testing.T) {
	labels := map[string]string{labelspec.PublishAddress: "10.0.0.1:53,[::]:80"}
	for ports, want := range map[string]string{
		"80":        "10.0.0.1:53,127.0.0.1:80",
		"53/udp 81": "10.0.0.1:53,[::]:80,127.0.0.1:53/udp,127.0.0.1:81",
		"8080:80":   "",
		"80/sctp":   "",
	} {
		if got, err := withPrivate(labels, strings.Fields(ports)); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v; want %q", ports, got, err, want)
		}
	}
}
