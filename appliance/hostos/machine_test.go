package hostos

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"skep/appliance/boot/upgrade"
	"skep/appliance/nodefile"
)

func TestDateIn(t *testing.T) {
	if got := dateIn("#1 SMP PREEMPT_DYNAMIC Debian 6.12.122-1 (2026-12-15)"); got.Format(time.DateOnly) != "2026-12-15" {
		t.Errorf("Debian's kernel: %v", got)
	}
	if got := dateIn("#1 SMP"); !got.IsZero() {
		t.Errorf("another kernel: %v", got)
	}
}

func TestFollowName_RestartsOnlyForAnotherName(t *testing.T) {
	name, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		if err := FollowName(t.Context(), "not-"+name); !errors.Is(err, nodefile.ErrRestart) {
			t.Errorf("another name: %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := FollowName(ctx, name); err != nil {
			t.Errorf("the same name: %v", err)
		}
	})
}

func TestNetwork_CountsConnectedCards(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{
		"class/net/eth0/device": "", "class/net/eth0/carrier": "1\n",
		"class/net/eth1/device": "", "class/net/eth1/carrier": "0\n",
		// The virtual function behind eth0 comes and goes with the host's maintenance.
		"class/net/vf/device": "", "class/net/vf/carrier": "1\n", "class/net/vf/master/device": "",
		"class/net/bridge/carrier": "1\n",
		"bus/pci/devices/1/class":  "0x020000\n",
	} {
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if got := network(root); got != (upgrade.Network{Connected: 1, Hardware: true}) {
		t.Errorf("%+v", got)
	}
}
