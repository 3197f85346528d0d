package backupspec

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"skep/store/plaintext"
)

// The variables of a target. Those that restic lacks, or reads from files, begin with SKEP.
const (
	varRepository   = "RESTIC_REPOSITORY"
	varPassword     = "RESTIC_PASSWORD"
	varAccessKey    = "AWS_ACCESS_KEY_ID"
	varSecretKey    = "AWS_SECRET_ACCESS_KEY"
	varSessionToken = "AWS_SESSION_TOKEN"
	varBucketLookup = "SKEP_BUCKET_LOOKUP"
	varRegion       = "AWS_DEFAULT_REGION"
	varCACert       = "SKEP_CA_CERT"
	varSSHKey       = "SKEP_SSH_KEY"
	varSSHPassword  = "SKEP_SSH_PASSWORD"
	varSSHHostKey   = "SKEP_SSH_HOST_KEY"
)

// variablesOf returns the variables that only one kind of target has.
func variablesOf(kind Kind) []string {
	return map[Kind][]string{
		S3:   {varAccessKey, varSecretKey, varSessionToken, varRegion, varBucketLookup, varCACert},
		SFTP: {varSSHKey, varSSHPassword, varSSHHostKey},
	}[kind]
}

var (
	assignment = regexp.MustCompile(`^(?:export[ \t]+)?(\w+)[ \t]*=[ \t]*`)
	// plainName matches names that errors may show. Any other may be a part of a secret.
	plainName = regexp.MustCompile(`^(?i:RESTIC|AWS|SKEP|B2|AZURE|GOOGLE)_[A-Za-z_]+$`)
	comment   = regexp.MustCompile(`(^|[ \t]+)#.*$`)
)

// readVariables reads lines of the form KEY=value.
func readVariables(data []byte) (map[string]string, error) {
	text := string(plaintext.Normalize(data))
	vars := map[string]string{}
	for rest := strings.TrimSpace(text); rest != ""; rest = strings.TrimSpace(rest) {
		if rest[0] == '#' {
			_, rest, _ = strings.Cut(rest, "\n")
			continue
		}
		line := 1 + strings.Count(text[:strings.LastIndex(text, rest)], "\n")
		var err error
		if rest, err = readAssignment(rest, vars); err != nil {
			return nil, fmt.Errorf("line %d: %w", line, err)
		}
	}
	return vars, nil
}

// readAssignment adds the first variable of text to vars, and returns the lines after it.
func readAssignment(text string, vars map[string]string) (rest string, err error) {
	match := assignment.FindStringSubmatch(text)
	if match == nil {
		return "", errors.New("expected KEY=value; put a value of several lines in single quotes")
	}
	name := match[1]
	known := slices.Concat([]string{varRepository, varPassword}, variablesOf(S3), variablesOf(SFTP))
	if !slices.Contains(known, name) {
		if !plainName.MatchString(name) {
			name = "the key"
		}
		return "", fmt.Errorf("%s is unknown; the keys are %s", name, strings.Join(known, ", "))
	}
	if _, twice := vars[name]; twice {
		return "", fmt.Errorf("%s is set twice", name)
	}
	if vars[name], rest, err = readValue(text[len(match[0]):]); err != nil {
		return "", fmt.Errorf("the value of %s %w", name, err)
	}
	return rest, nil
}

// readValue refuses a value that a shell would change. Otherwise restic, with the same file, would
// get another password than the one that the backups have.
func readValue(text string) (value, rest string, err error) {
	if !strings.HasPrefix(text, "'") && !strings.HasPrefix(text, `"`) {
		value, rest, _ = strings.Cut(text, "\n")
		value = strings.TrimSpace(comment.ReplaceAllString(value, ""))
		if strings.ContainsAny(value, " \t$`\\'\";&|<>()“”‘’") || strings.HasPrefix(value, "~") {
			return "", "", errors.New("has a space or a character that is special to a shell: put it in single quotes (')")
		}
		return value, rest, nil
	}
	value, rest, closed := strings.Cut(text[1:], text[:1])
	tail, rest, _ := strings.Cut(rest, "\n")
	switch {
	case !closed:
		return "", "", errors.New("has no closing quote")
	case strings.TrimSpace(comment.ReplaceAllString(tail, "")) != "":
		return "", "", errors.New("has text after its closing quote")
	case text[0] == '"' && strings.ContainsAny(value, "$`\\"):
		return "", "", errors.New("has a character that is special to a shell: put it in single quotes (')")
	}
	return value, rest, nil
}
