package config

import (
	"fmt"
	"io"
	"reflect"
	"strings"
)

// Reference writes the page that documents every key, docs/reference/configuration.md.
func Reference(w io.Writer) error {
	var page strings.Builder
	page.WriteString(referenceHead)
	section := ""
	for _, k := range Keys() {
		if of, _, _ := strings.Cut(k.Name, "."); of != section {
			section = of
			fmt.Fprintf(&page, "\n### %s\n\n%s", section, serverHead)
		}
		k.row(&page)
	}
	page.WriteString(agentHead + tableHead)
	for _, k := range AgentKeys() {
		k.row(&page)
	}
	_, err := io.WriteString(w, page.String())
	return err
}

func (k *Key) row(page *strings.Builder) {
	def := "`" + k.Default + "`"
	if k.Default == "" {
		def = "(empty)"
	}
	doc := k.Doc
	if len(k.oneof) > 0 {
		doc += " Allowed values: `" + strings.Join(k.oneof, "`, `") + "`."
	}
	if k.Scope != "" {
		def += " | " + k.agreement()
	}
	fmt.Fprintf(page, "| `%s` | `%s` | `--%s` | %s | %s |\n", k.Name, k.Env, k.Flag, def, strings.ReplaceAll(doc, "|", `\|`))
}

// agreement describes the setting's row in classes.
func (k *Key) agreement() string {
	c := classes[k.Name]
	is := func(compared, form func(string) string) bool {
		return reflect.ValueOf(compared).Pointer() == reflect.ValueOf(form).Pointer()
	}
	switch {
	case c.scope == Local:
		return "no"
	case c.partOf != "":
		return "as `" + c.partOf + "`"
	case is(c.inCluster, presence):
		return fmt.Sprintf("%s: set or not (%s)", c.scope, c.impact)
	case is(c.inCluster, certificates):
		return fmt.Sprintf("%s: content (%s)", c.scope, c.impact)
	case is(c.atSites, presence):
		return fmt.Sprintf("cluster; both sites: set or not (%s)", c.impact)
	}
	return fmt.Sprintf("%s (%s)", c.scope, c.impact)
}

const serverHead = "| Key | Environment variable | Flag | Default | Must agree | Meaning |\n|---|---|---|---|---|---|\n"

const tableHead = "| Key | Environment variable | Flag | Default | Meaning |\n|---|---|---|---|---|\n"

const referenceHead = `# Configuration

This page is generated from the struct tags in internal/node/config/config.go, with ` + "`go test ./internal/node/config -update`" + `.

This page lists all settings of a node and of an agent. ` + "`cmq server --config cmq.yaml`" + ` reads a node's settings from one YAML file.
This example configures the first node of a three-node cluster:

` + "```yaml" + `
data_dir: /var/lib/cmq
node:
  id: 1
cluster:
  name: shop
  secret_file: /etc/cmq/cluster.secret   # the same on every node: cmq cluster secret
  nodes:                                 # the same on every node
    - {id: 1, peer: "10.0.0.1:7672"}
    - {id: 2, peer: "10.0.0.2:7672"}
    - {id: 3, peer: "10.0.0.3:7672"}
http:  {addr: "10.0.0.1:7670"}
tcp:   {addr: "10.0.0.1:7671"}
peer:  {addr: "10.0.0.1:7672"}
auth:
  secret_id: AKIDshop
  secret_key_file: /etc/cmq/access.key
tls:
  cert_file: /etc/cmq/server.pem
  key_file: /etc/cmq/server-key.pem
` + "```" + `

[Install](../operate/install.md) explains these settings step by step.

## Precedence and syntax

Every key can also be set with an environment variable or a flag. A flag overrides the variable, the variable overrides the file, and the file
overrides the default. For cmq server, a variable such as CMQ_DEFAULT_DATA_DIR changes only the default; the container image uses such variables.

| Kind of value | Syntax |
|---|---|
| Duration | A number with a unit: ` + "`500ms`" + `, ` + "`45s`" + `, ` + "`1h30m`" + `, ` + "`7d`" + `. |
| Size | A number of bytes, or a number with a unit: ` + "`64MiB`" + `. K, KB and KiB all mean 1024; likewise M, G and T. |
| String | Used exactly as written, with or without quotes: the name ` + "`1.10`" + ` does not become 1.1. Quote a string that has ` + "`#`" + ` after a space, which would begin a comment. |

## Checking and reloading

The node reports all unknown keys, duplicate keys and invalid values at once, each with its file and line. It writes nothing to disk until
the configuration is valid. ` + "`--check-config`" + ` only checks the configuration. ` + "`--print-config`" + ` prints the effective configuration, without secrets.

On SIGHUP, a node reads its configuration file again. The settings marked "SIGHUP reloads this setting" take effect immediately. The log lists
all other changed settings, which need a restart. If the file has an error, no setting changes.

## Settings

The column "Must agree" says whether a setting must have the same value on all nodes of a cluster, or at both sites, and what a difference affects.
[Settings that must agree](../operate/settings.md) explains how cmq reports a difference.
`

const agentHead = `
## Configuration of an agent

An [agent](../guides/agents.md) (` + "`cmq agent`" + `) reads its settings in the same way: from ` + "`--config agent.yaml`" + `, environment variables and flags.
If none of them gives an endpoint or an access key, the agent uses that of the saved context (see ` + "`--context`" + `, ` + "`CMQ_CONTEXT`" + ` and ` + "`cmq context`" + `).

` + "```yaml" + `
name: plant
endpoint: ["https://cmq-1.example.com", "https://cmq-2.example.com"]
secret_id: AKIDshop
secret_key_file: /etc/cmq/secret
push:
  allow: ["10.20.0.0/16"]
` + "```" + `

`
