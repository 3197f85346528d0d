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

func TestParseOptions_ReadsDaysInEveryDuration(t *testing.T) {
	o, err := volumes.ParseOptions(optionsOf("copies=2;every=2d;backup=b;timeout=1d;verify_every=1d12h;max_pause=0d5s"))
	if err != nil || o.Every != 48*time.Hour || o.Timeout != 24*time.Hour || o.VerifyEvery != 36*time.Hour || o.MaxPause != 5*time.Second {
		t.Errorf("got %+v, %v", o, err)
	}
}

func TestParseOptions_RefusesByName(t *testing.T) {
	for given, want := range map[string]string{
		"copy=2":                             `"copy": the driver skep supports only backup, copies`,
		"failover=10m":                       "must be 'auto' or 'manual'",
		"copies=1;failover=auto":             "needs copies: 2",
		"copies=2;max_loss=1h":               "needs failover: auto",
		"copies=2;failover=auto;max_loss=1m": `longer than "every", which is 5m`,
		"copies=0":                           "from 1 to 5",
		"copies=two":                         "from 1 to 5",
		"copies=2;every=5":                   "such as 30s or 5m",
		"backup=b;timeout=31d":               "from 1s to 30d",
		"backup=b;timeout=2d-1h":             "not a duration",
		"backup=b;timeout=213504d":           "not a duration",
		"max_pause=1d":                       "from 1ms to 1h,",
		"copies=1;every=5m":                  "needs copies: 2",
		"schedule=0 3 * * *":                 "needs the option backup",
		"backup=":                            "is empty",
		"backup=b;schedule=nightly":          `"schedule"`,
		"backup=b;zone=Mars/Olympus":         "Mars/Olympus",
		"backup=b;keep=7days":                `"keep"`,
		"shared=maybe":                       "neither true nor false",
		"rate=20":                            "such as 20MB",
		"dump=" + strings.Repeat("x", 1e4):   "longer than",
	} {
		_, err := volumes.ParseOptions(optionsOf(given))
		if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got %v, want %q", given, err, want)
		}
	}
}
