package servercmd

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/localfile"
	"github.com/opencmq/cmq/internal/cli/output"
)

func (d *devCluster) writePorts(all []NodeAddrs) error {
	data, err := json.MarshalIndent(all, "", "  ")
	if err != nil {
		return err
	}
	return localfile.WriteAtomically(d.path("ports.json"), append(data, '\n'), 0o644)
}

// announce writes ports.json and prints how to use the cluster. If problem is not empty, it is printed in place of the access key.
func (d *devCluster) announce(all []NodeAddrs, problem string) (err error) {
	if err := d.writePorts(all); err != nil {
		return err
	}
	text, program := d.addressesText(all), d.linkProgram()
	if problem != "" {
		text += fmt.Sprintf("\nThere is no access key to show: %s.\nTo create one, paste into another terminal:\n\n", problem)
		if program.pathSetting != "" {
			text += "  export" + program.pathSetting + "\n"
		}
		text += fmt.Sprintf("  %s key create --admin http://%s\n\nCtrl-C stops it; the data stays.\n", program.command, all[0].Admin)
	} else if text, err = d.welcomeText(all, program); err != nil {
		return err
	}
	_, err = fmt.Fprint(d.app.Stdout, text)
	return err
}

// addressesText lists the addresses of the nodes and of the console.
func (d *devCluster) addressesText(all []NodeAddrs) string {
	var b strings.Builder
	place := d.dir
	if d.inMemory {
		place = "memory"
	}
	fmt.Fprintf(&b, "cmq is ready: %d node(s), data in %s\n\n", len(all), place)
	for _, p := range all {
		fmt.Fprintf(&b, "  node %d      http://%s   tcp://%s   admin http://%s\n", p.Node, p.HTTP, p.TCP, p.Admin)
	}
	if url := d.consoleURL(all[0]); url != "" && d.anyAWSKey != "" {
		fmt.Fprintf(&b, "  console     %s\n", url)
	} else if url != "" {
		fmt.Fprintf(&b, "  console     %s   (sign in with the secret id and key)\n", url)
	}
	if d.tls {
		b.WriteString("  with TLS    https:// and tcps:// at the same addresses\n")
	}
	if len(d.busyAddrs) > 0 {
		fmt.Fprintf(&b, "\n  Other programs use %s, so free ports were chosen.\n  These ports change at each start, so paste the export line again in "+
			"each terminal.\n\n", strings.Join(d.busyAddrs, ", "))
	}
	return b.String()
}

// consoleURL returns the address of a node's web console, or "" if the console is off.
func (d *devCluster) consoleURL(node NodeAddrs) string {
	switch path := d.conf.Console.At(); {
	case path == "":
		return ""
	case d.tls:
		return "https://" + node.HTTP + path
	default:
		return "http://" + node.HTTP + path
	}
}

// welcomeText returns the addresses, the access key, and commands that the user can paste into another terminal.
func (d *devCluster) welcomeText(all []NodeAddrs, program invocation) (string, error) {
	auth := &d.conf.Auth
	endpoint, more := "http://"+all[0].HTTP, ""
	if d.tls {
		endpoint, more = "https://"+all[0].HTTP, " CMQ_SERVER_CA="+output.ShellQuote(localfile.AbsolutePath(d.path("tls/ca.pem")))
	}
	if admin := "http://" + all[0].Admin; admin != app.DefaultAdmin { // another cluster may listen at the default address
		more += " CMQ_ADMIN=" + admin
	}
	more += program.pathSetting
	var b strings.Builder
	b.WriteString(d.addressesText(all))
	fmt.Fprintf(&b, "  secret id   %s\n  secret key  %s\n\n", auth.SecretID, auth.SecretKey)
	if d.anyAWSKey != "" {
		b.WriteString("Clients may also use any other access key, or none, and any account number in URLs and ARNs.\n\n")
	}
	if d.curl {
		if err := d.writeCurlExamples(&b, "http://"+all[0].HTTP); err != nil {
			return "", err
		}
	}
	fmt.Fprintf(&b, "For Amazon SQS and SNS clients, in place of your AWS credentials:\n\n  export %s\n\n", d.awsVariables(endpoint))
	fmt.Fprintf(&b, "Paste into another terminal:\n\n  export CMQ_ENDPOINT=%s CMQ_SECRET_ID=%s CMQ_SECRET_KEY=%s%s\n", endpoint,
		output.ShellQuote(auth.SecretID), output.ShellQuote(auth.SecretKey), more)
	for _, line := range []string{"queue create hello", "send hello 'Hello, world'", "receive hello --delete"} {
		fmt.Fprintf(&b, "  %s %s\n", program.command, line)
	}
	if d.demo {
		b.WriteString(demoText(d.consoleURL(all[0]), program.command))
	}
	if d.inMemory {
		fmt.Fprintf(&b, "\nIn tests:\n\n  %[1]s dev advance 30d\n  %[1]s dev fault deliver-twice hello\n  %[1]s dev reset\n", program.command)
		b.WriteString("\nCtrl-C stops it; the data is lost.\n")
	} else {
		b.WriteString("\nCtrl-C stops it; the data stays.\n")
	}
	return b.String(), nil
}

// awsVariables returns the assignments that point AWS clients at the cluster. They are not part of the line that exports the CMQ_
// variables, because they redirect every AWS tool in the shell. Any region works; some clients read only one of the two variables.
func (d *devCluster) awsVariables(endpoint string) string {
	text := fmt.Sprintf("AWS_ENDPOINT_URL=%s AWS_REGION=us-east-1 AWS_DEFAULT_REGION=us-east-1 AWS_ACCESS_KEY_ID=%s AWS_SECRET_ACCESS_KEY=%s",
		output.ShellQuoteIfNeeded(endpoint), output.ShellQuote(d.conf.Auth.SecretID), output.ShellQuote(d.conf.Auth.SecretKey))
	if d.tls {
		text += " AWS_CA_BUNDLE=" + output.ShellQuote(localfile.AbsolutePath(d.path("tls/ca.pem")))
	}
	return text
}

// writeCurlExamples writes signed curl commands, for users who want to see the protocol or have no other client yet.
func (d *devCluster) writeCurlExamples(b *strings.Builder, endpoint string) error {
	c, err := client.New(endpoint, d.conf.Auth.SecretID, d.conf.Auth.SecretKey)
	if err != nil {
		return err
	}
	defer c.Close()
	b.WriteString("Signed requests, valid for the next 15 minutes:\n\n")
	for _, call := range [][]client.Param{
		{{Name: "CreateQueue"}, {Name: "queueName", Value: "hello-curl"}},
		{{Name: "SendMessage"}, {Name: "queueName", Value: "hello-curl"}, {Name: "msgBody", Value: "Hello, world"}},
		{{Name: "ReceiveMessage"}, {Name: "queueName", Value: "hello-curl"}},
	} {
		url, form := c.SignedForm(call[0].Name, call[1:]...)
		fmt.Fprintf(b, "  curl %s -d %s\n", url, output.ShellQuote(form))
	}
	b.WriteString("\n")
	return nil
}
