package seed

import "testing"

func TestCloudInitHasSecrets_OnlyIfItSetsUpSkep(t *testing.T) {
	const recipe = "#cloud-config\nwrite_files:\n  - {path: /etc/skep/token, content: U1dNVEtO, encoding: b64}\n"
	for name, tt := range map[string]struct {
		instance files
		want     bool
	}{
		"no cloud-init":  {},
		"other software": {instance: files{"user-data.txt": "#cloud-config\npackages: [nginx]\n"}},
		"Docker's token": {instance: files{"scripts/part-001": "docker swarm join --token SWMTKN-1-a 10.0.0.1"}},
		"the manual":     {instance: files{"user-data.txt": recipe}, want: true},
		"compressed":     {instance: files{"user-data.txt": gz(recipe)}, want: true},
		"in a MIME part": {instance: files{"user-data.txt": "MIME-Version: 1.0\n\n" + b64(recipe), "cloud-config.txt": recipe}, want: true},
		"a script":       {instance: files{"scripts/part-001": "skep swarm join --token SWMTKN-1-a 10.0.0.1"}, want: true},
	} {
		if got := CloudInitHasSecrets(tt.instance.fs()); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
