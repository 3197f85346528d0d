// Package examples has the examples in the help of commands. They also appear in the manual pages and
// in docs/commands.md.
//
// They are in one table because some belong to commands that docker's code creates. The tests of
// package cli check each example's command, flags and number of arguments.
package examples

import (
	"maps"
	"strings"

	"github.com/spf13/cobra"
)

// Add sets the example of each command below root that has one in the table.
func Add(root *cobra.Command) {
	for path, lines := range All() {
		if cmd, rest, err := root.Find(strings.Fields(path)); err == nil && len(rest) == 0 {
			cmd.Example = "  " + strings.Join(lines, "\n  ")
		}
	}
}

// All returns the command lines of the examples, by the command's path without "skep".
func All() map[string][]string {
	all := map[string][]string{}
	for _, topic := range []map[string][]string{applications(), sites(), data(), operation(), machines()} {
		maps.Copy(all, topic)
	}
	return all
}

func applications() map[string][]string {
	return map[string][]string{
		"stack deploy": {
			"skep stack deploy shop",
			"skep stack deploy --prune shop",
			"skep stack deploy --env-file prod.env --profile workers shop",
			"skep stack deploy --env-file staging.env --from shop@latest staging",
		},
		"stack diff":     {"skep stack diff shop", "skep stack diff --prune shop"},
		"stack config":   {"skep stack config shop > plain.yml"},
		"stack history":  {"skep stack history shop", "skep stack history shop 7"},
		"stack rollback": {"skep stack rollback shop", "skep stack rollback shop 7"},
		"stack logs":     {"skep stack logs --since 3d shop", "skep stack logs --follow --tail 20 shop web"},
		"stack run": {
			"skep stack run shop web python manage.py createsuperuser",
			"skep stack run shop db pg_dump -h db -U shop > shop.sql",
		},
		"service rebalance": {"skep service rebalance", "skep service rebalance shop_web"},
		"secret update":     {"skep secret update mail-token token.txt"},
		"config update":     {"skep config update nginx-conf nginx.conf"},
		"stats":             {"skep stats --services --no-stream", "skep stats --containers"},
	}
}

func sites() map[string][]string {
	return map[string][]string{
		"http enable":   {"skep http enable --email ops@example.com", "skep http enable --access-log 100MB"},
		"http ls":       {"skep http ls", "skep http ls --wide"},
		"http logs":     {"skep http logs --since 2h --status 5xx", "skep http logs --wide --follow shop_api"},
		"http renew":    {"skep http renew", "skep http renew shop.example.com"},
		"http ca":       {"skep http ca > skep-sites.crt"},
		"http dns add":  {"skep http dns add example.com --provider cloudflare --credentials token.txt"},
		"address add":   {"skep address add 192.168.1.50"},
		"network check": {"skep network check shop_default", "skep network check --problems shop_default"},
	}
}

func data() map[string][]string {
	return map[string][]string{
		"volume ls":       {"skep volume ls", "skep volume ls --all"},
		"volume update":   {"skep volume update shop_pg -o every=1m --rm rate"},
		"volume defaults": {"skep volume defaults -o backup=offsite -o failover=auto", "skep volume defaults --rm failover"},
		"volume adopt":    {"skep volume adopt shop_pg --node wrk1 -o copies=2"},
		"volume move":     {"skep volume move shop_pg wrk2", "skep volume move --cancel shop_pg"},
		"volume promote":  {"skep volume promote shop_pg", "skep volume promote shop_pg --data 7be0c513"},
		"volume clone":    {"skep volume clone shop_pg 7be0c513 pg_before"},
		"volume discard":  {"skep volume discard shop_pg 7be0c513"},
		"volume cp":       {"skep volume cp logo.png shop_uploads:", "skep volume cp shop_uploads: ./uploads-copy"},
		"volume backup":   {"skep volume backup shop_pg"},
		"volume backups":  {"skep volume backups shop_pg", "skep volume backups --from offsite shop_pg"},
		"volume verify":   {"skep volume verify shop_pg"},
		"volume restore":  {"skep volume restore shop_pg", "skep volume restore --as shop_pg_copy shop_pg"},
		"swarm backup enable": {
			"skep swarm backup enable offsite",
			`skep swarm backup enable --schedule '0 * * * *' --keep 24h,30d offsite`,
		},
		"swarm backup ls":  {"skep swarm backup ls", "skep swarm backup ls offsite"},
		"swarm backup now": {"skep swarm backup now offsite"},
		"backup":           {"skep backup --passphrase-file passphrase swarm.backup"},
		"restore": {
			"skep restore --dry-run --passphrase-file passphrase swarm.backup",
			"skep restore --from offsite.env --rehearse",
			"skep restore --from offsite.env --volumes",
		},
	}
}

func operation() map[string][]string {
	return map[string][]string{
		"status":       {"skep status", "skep status --check --format json", "skep status --if-lost mgr2"},
		"status ack":   {"skep status ack 3fa9c1d2", "skep status ack --for 7d disk-nearly-full", "skep status ack --list"},
		"status unack": {"skep status unack 3fa9c1d2"},
		"usage":        {"skep usage", "skep usage --since 02:00 --until 04:00", "skep usage shop_web --since 14d", "skep usage --node wrk1 --format json"},
		"timeline":     {"skep timeline", "skep timeline shop_db --since 7d", "skep timeline --kind crash,oom"},
		"dashboard":    {"skep dashboard", "skep dashboard --port 8080"},
		"notify add":   {"skep notify add https://ntfy.sh/YOUR-TOPIC", "skep notify add --heartbeat https://hc-ping.com/YOUR-CHECK"},
		"notify test":  {"skep notify test ntfy"},
		"audit":        {"skep audit", "skep audit --user bob --since 24h"},
		"credentials add": {
			"skep credentials add alice --role admin --host 192.168.1.50",
			"skep credentials add ci --role operator --expiry 90d",
		},
		"audit trim":         {"skep audit trim --older-than 365d", "skep audit trim --keep 10000 --node mgr2"},
		"credentials renew":  {"skep --context my-swarm credentials renew"},
		"credentials revoke": {"skep credentials revoke bob", "skep credentials revoke --list"},
		"migrate plan":       {"skep migrate plan", "skep migrate plan --from mgr1 --node mgr1=new1,wrk1=new2"},
		"migrate prepare":    {"skep migrate prepare", "skep migrate prepare --from mgr1 --node mgr1=new1,wrk1=new2"},
		"migrate move":       {"skep migrate move shop"},
		"migrate back":       {"skep migrate back shop"},
	}
}

func machines() map[string][]string {
	return map[string][]string{
		"context curl": {"skep context curl my-swarm >skep.curl"},
		"config check": {"skep config check /etc/swarm.yaml"},
		"node add": {
			"skep node add --name prod --email ops@example.com ssh://root@203.0.113.7",
			"skep node add --name prod --manager --autolock 10.0.0.1 10.0.0.2 10.0.0.3",
		},
		"node-file get":      {"skep node-file get --node wrk1"},
		"node-file edit":     {"skep node-file edit", "skep node-file edit --node wrk1"},
		"node-file apply":    {"skep node-file apply --node wrk1 wrk1.yaml", "skep node-file apply --all --dry-run patch.yaml"},
		"node-file rollback": {"skep node-file rollback --node wrk1"},
		"swarm readdress":    {"skep swarm readdress --advertise-addr eth0", "skep swarm readdress --manager 10.0.0.9,10.0.1.9"},
		"image write": {
			"skep image write skep-1.3.0-amd64.img.zst /dev/sdb --config mgr1.yaml",
			"skep image write skep-1.3.0-amd64.img.zst mgr1.qcow2 --config mgr1.yaml",
		},
		"image trust check": {"skep image trust check --node wrk1 registry.example/team/web:2"},
		"os update":         {"skep os update --node wrk1 skep-1.3.0-amd64.update", "skep os update --all skep-1.3.0-amd64.update"},
		"os reboot":         {"skep os reboot --node wrk1"},
		"os logs":           {"skep os logs", "skep os logs --node wrk1 kernel"},
		"os debug":          {"skep os debug --node wrk1 alpine"},
		"os report":         {"skep os report --node wrk1 -o wrk1.tar.gz"},
	}
}
