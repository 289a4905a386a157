package config

import (
	"reflect"
	"time"

	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/push/guard"
)

// Agent is the configuration of cmq agent. It uses the same struct tags as Config. The tags env and flag override the names that are
// derived from the key.
type Agent struct {
	Name          string   `koanf:"name" env:"CMQ_AGENT_NAME" doc:"Name of the agent, which subscriptions use to select it. Agents with the same name share the deliveries."`
	Endpoint      []string `koanf:"endpoint" doc:"Addresses of the cluster's nodes, as http://HOST:PORT or https://HOST:PORT, comma separated. If a node cannot be reached, the agent tries the next address."`
	SecretID      string   `koanf:"secret_id" doc:"Id of an access key of the account that owns the topics."`
	SecretKey     string   `koanf:"secret_key" doc:"Secret of the access key." secret:"true"`
	SecretKeyFile string   `koanf:"secret_key_file" doc:"File that holds the secret of the access key, instead of secret_key."`
	RoleARN       string   `koanf:"role_arn" doc:"Role to assume with token_file, instead of an access key. Without both, AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE are used."`
	TokenFile     string   `koanf:"token_file" doc:"File with the token for role_arn. It is read again for each renewal of the credentials."`
	ServerCA      string   `koanf:"server_ca" doc:"File with the CA certificates that verify the nodes at https:// endpoints. Empty: use the system's CA certificates."`
	ClientCert    string   `koanf:"client_cert" doc:"File with the agent's client certificate, if the nodes require one."`
	ClientKey     string   `koanf:"client_key" doc:"File with the private key of client_cert."`

	Push     AgentPush `koanf:"push"`
	Log      Log       `koanf:"log"`
	Shutdown AgentStop `koanf:"shutdown"`

	inline []inlineSecret // see Config.inline
}

// AgentPush says where an agent delivers.
type AgentPush struct {
	Allow []string `koanf:"allow" doc:"Address ranges (10.0.0.0/8, comma separated) of the endpoints that the agent may deliver to. All other addresses are refused, including public addresses and those of the cluster."`
}

// AgentStop says how an agent stops.
type AgentStop struct {
	Deadline time.Duration `koanf:"deadline" doc:"Maximum time for a graceful shutdown. After SIGTERM or Ctrl-C, the agent stops receiving messages and finishes the deliveries in progress. A second signal stops it immediately."`
}

// DefaultAgent returns the configuration that applies without a file, environment variables or flags.
func DefaultAgent() Agent {
	return Agent{Log: Log{Level: "info", Format: "auto"}, Shutdown: AgentStop{Deadline: 20 * time.Second}}
}

// AgentKeys lists all settings of an agent, in the order of Agent's fields.
func AgentKeys() []Key { return keysOf(reflect.ValueOf(DefaultAgent()), "", "", nil) }

// AgentFlags adds a flag for every key of an agent to fs.
func AgentFlags(fs *pflag.FlagSet) { flags(fs, AgentKeys()) }

// LoadAgent reads and validates the configuration of an agent. The endpoint and the access key may be missing, because the caller
// may get them elsewhere. The error is of type Problems.
func LoadAgent(src Sources) (Agent, error) {
	l := loader{keys: AgentKeys()}
	a := DefaultAgent()
	l.load(src, reflect.ValueOf(&a).Elem())
	a.inline = l.inline
	return a, l.allProblems(a.Validate())
}

// Validate reports everything that is wrong with the values.
func (a *Agent) Validate() Problems {
	v := new(validator)
	switch {
	case a.Name == "":
		v.report("name", "is missing; subscriptions select the agent by this name: cmq subscription create TOPIC NAME --http URL --agent AGENT")
	case !api.ValidName([]byte(a.Name)):
		v.report("name", "%q is not a valid name: use up to 64 letters, digits, '-' and '_', beginning with a letter", a.Name)
	}
	v.printable("secret_id", a.SecretID)
	v.printable("secret_key", a.SecretKey)
	switch _, err := guard.ParseAllowed(a.Push.Allow); {
	case err != nil:
		v.report("push.allow", "has %v", err)
	case len(a.Push.Allow) == 0:
		v.report("push.allow", "is empty, so nothing could be delivered; name the addresses of the endpoints, for example 10.20.0.0/16")
	}
	v.shutdown(Shutdown(a.Shutdown))
	v.enums(AgentKeys(), reflect.ValueOf(a).Elem())
	return v.problems
}
