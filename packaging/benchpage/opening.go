package main

import (
	"fmt"
	"regexp"
	"strings"
)

const openingTitle = "\n## What a user feels\n"

// felt are the figures that open the page: each one's title there, and how its row begins below.
func felt() [][2]string {
	return [][2]string{
		{"A container starts", "container start | the same by the API"},
		{"A service of 100 tasks starts", "100 tasks |"},
		{"A task runs again after its machine is lost", "worker lost |"},
		{"Changes are accepted again after the leader is lost", "leader lost, median |"},
		{"A floating address answers again after its holder is lost", "floating address, holder lost |"},
		{"The proxy serves requests over HTTPS", "requests over TLS, kept connections |"},
		{"Requests that fail in a rolling update", "failed requests in an update |"},
		{"A database pauses while its volume of 1 GB moves", "pause of a move |"},
		{"The first backup of 1 GB", "first backup |"},
		{"Memory of an idle node", "memory of an idle node |"},
	}
}

// opening returns the page's first section. It takes its figures from the tables, which have their methods.
func opening(tables string) (string, error) {
	var text strings.Builder
	text.WriteString(openingTitle + "\n| what | figure | ratio |\n|---|---|---|\n")
	for _, f := range felt() {
		row := regexp.MustCompile(`(?m)^\| ` + regexp.QuoteMeta(f[1]) + `.*$`).FindString(tables)
		cells := strings.Split(row, " | ")
		if len(cells) != 6 {
			return "", fmt.Errorf("no row begins with %q", f[1])
		}
		text.WriteString(tableRow(f[0], cells[2], cells[3]))
	}
	return text.String(), nil
}
