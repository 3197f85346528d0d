package exporter

import "skep/pki/backup"

func (f *families) stateBackups(targets []backup.TargetStatus) {
	for _, b := range targets {
		if b.Off {
			continue
		}
		l := labels("target", b.Target)
		if b.Last != nil {
			f.gauge("skep_swarm_backup_timestamp_seconds", "When the swarm's state was last backed up to a `target`.", float64(b.Last.Taken.Unix()), l)
		}
		f.gauge("skep_swarm_backup_failed", "Whether the last attempt to back up the swarm's state failed, or the target's secret is missing.",
			is(b.Error != "" || b.Missing), l)
		f.gauge("skep_swarm_backup_overdue", "Whether a backup of the swarm's state is more than an hour late.", is(b.Overdue), l)
	}
}
