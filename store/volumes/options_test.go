package volumes_test

import (
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"skep/store/volumes"
)

func optionsOf(text string) map[string]string {
	given := map[string]string{}
	for pair := range strings.SplitSeq(text, ";") {
		key, value, _ := strings.Cut(pair, "=")
		given[key] = value
	}
	return given
}

func TestParseOptions_Reads(t *testing.T) {
	o, err := volumes.ParseOptions(optionsOf("copies=2;every=1m;shared=true;rate=2MiB/s;backup=offsite;zone=Asia/Tokyo;dump=pg_dumpall"))
	if err != nil {
		t.Fatal(err)
	}
	if o.Copies != 2 || o.Every != time.Minute || !o.Shared || o.Rate != 2<<20 || o.MaxPause != 10*time.Second || o.Keep.Last != 5 || o.Dump != "pg_dumpall" {
		t.Errorf("got %+v", o)
	}
	if next, want := o.Schedule.Next(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)), time.Date(2027, 1, 1, 18, 0, 0, 0, time.UTC); !next.Equal(want) {
		t.Errorf("the first backup is at %v, want %v", next, want)
	}
}

func TestParseOptions_RefusesByName(t *testing.T) {
	for given, want := range map[string]string{
		"copy=2":                           `"copy": the driver skep has only backup, copies`,
		"failover=10m":                     "skep volume promote",
		"copies=0":                         "from 1 to 5",
		"copies=two":                       "from 1 to 5",
		"copies=2;every=5":                 "such as 30s or 5m",
		"every=5m":                         "needs copies: 2",
		"schedule=0 3 * * *":               "needs the option backup",
		"backup=":                          "is empty",
		"backup=b;schedule=nightly":        `"schedule"`,
		"backup=b;zone=Mars/Olympus":       "Mars/Olympus",
		"backup=b;keep=7days":              `"keep"`,
		"shared=maybe":                     "neither true nor false",
		"rate=20":                          "such as 20MB",
		"dump=" + strings.Repeat("x", 1e4): "longer than",
	} {
		_, err := volumes.ParseOptions(optionsOf(given))
		if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got %v, want %q", given, err, want)
		}
	}
}
