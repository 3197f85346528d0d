package exporter

import (
	"time"

	"skep/admin/api"
)

func (f *families) volume(v *api.Volume, now time.Time) {
	l := labels("volume", v.Name)
	f.gauge("skep_volume_size_bytes", "The size of a swarm volume when it was last measured.", float64(v.Size), l)
	f.gauge("skep_volume_available", "Whether the volume's home node can provide its data, or the volume does not need a home node yet.",
		is((v.Home == "" || v.HomeUp) && v.Error == "" && v.Rival == ""), l)
	for _, c := range v.Copies {
		if c.Standby && !c.Taken.IsZero() {
			f.gauge("skep_volume_copy_age_seconds", "The age of each complete standby copy.", now.Sub(c.Taken).Seconds(), labels("hostname", c.Node, "volume", v.Name))
		}
	}
	if v.Failover != nil {
		f.gauge("skep_volume_failover_ready", "1 if a volume with `failover: auto` would fail over if its home node were lost now.", is(v.Failover.NotReady == ""), l)
	}
	if v.LastFailover != nil {
		f.gauge("skep_volume_failover_timestamp_seconds", "When the volume last failed over automatically.", float64(v.LastFailover.At.Unix()), l)
	}
	b := v.Backup
	if b == nil {
		return
	}
	if b.Restorable() != nil {
		f.gauge("skep_volume_backup_timestamp_seconds", "When the data in the volume's last backup was captured. Not reported until a backup has succeeded.",
			float64(b.Last.Taken.Unix()), l)
	}
	f.gauge("skep_volume_backup_failed", "Whether the last attempt to back up the volume failed, or the target's secret is missing.",
		is(b.Error != "" || b.Missing), l)
	f.gauge("skep_volume_backup_overdue", "Whether a backup of the volume is more than an hour late.", is(b.Overdue), l)
	f.gauge("skep_volume_backup_emptied", "Whether the volume's last backup is empty, or much smaller than an earlier one.", is(b.Emptied), l)
	f.gauge("skep_volume_backup_lacks_data", "Whether the volume's last backup is probably missing the service's data.", is(b.Last.HasGap()), l)
	f.gauge("skep_volume_backup_damaged", "Whether damage was found in the volume's backup repository, and no intact backup has been made since.", is(b.Damage != ""), l)
	f.gauge("skep_volume_backup_gone", "Whether the backup target has lost backups, and nobody has confirmed the loss with `--accept-loss`.", is(b.Gone != nil), l)
	if b.Proved != nil {
		f.gauge("skep_volume_backup_proved_timestamp_seconds", "When a backup of the volume last passed a verification.", float64(b.Proved.Proved.Unix()), l)
	}
}
