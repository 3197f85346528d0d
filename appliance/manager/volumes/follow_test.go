package volumes

import (
	"testing"
	"time"

	"skep/store/object"
)

func TestPass_AVolumeWithoutDataIsNotedAtOnce(t *testing.T) {
	r := twoVolumes{vacant: "wal", ran: time.Second}.settle(t)
	if pg, wal := r.byID["id"].Vacant, r.byID["wal"].Vacant; pg != 0 || wal != object.VacantSoFar {
		t.Errorf("the volume with data has %d, and the other %d", pg, wal)
	}
}

func TestPass_AVacantVolumeFollowsARestore(t *testing.T) {
	restored := object.Volume{Home: "b", Chosen: 1}
	for name, c := range map[string]struct {
		pg, wal object.Volume
		want    string
	}{
		"it had no data":          {pg: restored, wal: object.Volume{Vacant: object.VacantSoFar}, want: "b"},
		"it had none long ago":    {pg: restored, wal: object.Volume{Vacant: ago(900 * time.Hour)}, want: "b"},
		"it had data":             {pg: restored, want: "a"},
		"it may have a backup":    {pg: restored, wal: object.Volume{Vacant: object.VacantSoFar, Target: "offsite"}, want: "a"},
		"nothing is restored yet": {wal: object.Volume{Vacant: object.VacantSoFar}, want: "a"},
	} {
		r := twoVolumes{pg: c.pg, wal: c.wal, nodes: map[string]string{"a": "down"}}.settle(t)
		if got := r.byID["wal"].Home; got != c.want {
			t.Errorf("%s: it is on %s, want %s", name, got, c.want)
		}
	}
}
