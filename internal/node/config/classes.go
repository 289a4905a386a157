package config

import (
	"math"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// Scope says on which nodes a setting must have the same value.
type Scope string

// The scopes.
const (
	Local       Scope = "node"       // each node has its own value
	InCluster   Scope = "cluster"    // all nodes of a cluster
	AtBothSites Scope = "both sites" // all nodes of two linked sites
)

// class says where a setting must agree, and how its values are compared.
type class struct {
	scope  Scope
	impact adminapi.Impact
	// inCluster and atSites turn a value into the text that is compared. If nil, the value is compared.
	inCluster, atSites func(value string) string
	// rank implements drift.Setting.Rank. If nil, no value is better than another.
	rank func(value string) int64
	// partOf names the setting through which this one is compared. Its own value is only copied to a new node.
	partOf string
	// file is the advice for the file that the setting names, for a new node. It has a verb for the path.
	file string
	// stored marks a limit that the cluster stores. A node with cluster.join uses the stored value, so it need not repeat the value.
	stored bool
}

const (
	messages = adminapi.ImpactMessages
	security = adminapi.ImpactSecurity
	clients  = adminapi.ImpactClients
	behavior = adminapi.ImpactBehavior

	copyFile       = "copy %s from another node"
	ownCertificate = "put a certificate for the new node into %s"
	ownKey         = "put the private key of that certificate into %s"
)

// classes has a row for every setting of a server. Keys panics if one is missing.
var classes = map[string]class{
	"data_dir":  {scope: Local},
	"node.id":   {scope: Local},
	"node.zone": {scope: Local},

	"cluster.name":          {scope: InCluster, impact: clients},
	"cluster.nodes":         {scope: Local},
	"cluster.join":          {scope: Local},
	"cluster.replicas":      {scope: Local}, // the bootstrap compares it
	"cluster.balance":       {scope: InCluster, impact: behavior},
	"cluster.replace_after": {scope: InCluster, impact: behavior},
	"cluster.spread":        {scope: InCluster, impact: behavior},
	"cluster.merge_after":   {scope: InCluster, impact: behavior},
	// The handshake between nodes compares the secrets themselves. Each site has its own.
	"cluster.secret_file": {scope: AtBothSites, impact: security, inCluster: presence, atSites: presence, rank: setIsBetter, file: copyFile},

	"site.number":    {scope: InCluster, impact: clients},
	"site.name":      {scope: InCluster, impact: behavior},
	"site.addr":      {scope: Local},
	"site.advertise": {scope: Local},
	"site.rate":      {scope: Local},

	"http.addr":       {scope: Local},
	"http.advertise":  {scope: Local},
	"tcp.addr":        {scope: Local},
	"tcp.advertise":   {scope: Local},
	"admin.addr":      {scope: Local},
	"admin.advertise": {scope: Local},

	"peer.addr":      {scope: Local},
	"peer.advertise": {scope: Local},
	"peer.tls":       {scope: Local},
	"peer.cert_file": {scope: InCluster, impact: security, inCluster: presence, rank: setIsBetter, file: ownCertificate + "; see: cmq cert"},
	"peer.key_file":  {scope: InCluster, partOf: "peer.cert_file", file: ownKey},
	"peer.ca_file":   {scope: InCluster, impact: security, inCluster: certificates, rank: setIsBetter, file: copyFile},

	"tls.cert_file":      {scope: AtBothSites, impact: security, inCluster: presence, atSites: presence, rank: setIsBetter, file: ownCertificate},
	"tls.key_file":       {scope: AtBothSites, partOf: "tls.cert_file", file: ownKey},
	"tls.required":       {scope: AtBothSites, impact: security, rank: ascending("false", "true")},
	"tls.admin_required": {scope: AtBothSites, impact: security, rank: ascending("false", "true")},
	"tls.client_ca_file": {scope: AtBothSites, impact: security, inCluster: certificates, atSites: certificates, rank: setIsBetter, file: copyFile},

	"console.path":         {scope: InCluster, impact: behavior},
	"console.idle_timeout": {scope: AtBothSites, impact: security, rank: shorterIsBetter},
	"console.key_sign_in":  {scope: AtBothSites, impact: security, rank: ascending("on", "off")},

	"sqs.public_url":      {scope: InCluster, impact: clients, inCluster: withoutFinalSlash},
	"sqs.account_numbers": {scope: AtBothSites, impact: clients, inCluster: unordered, atSites: unordered},

	// The cluster stores its keys. A node reports a configured key that is not among them.
	"auth.secret_id":       {scope: Local},
	"auth.secret_key":      {scope: Local},
	"auth.secret_key_file": {scope: Local},
	"auth.clock_skew":      {scope: AtBothSites, impact: security, rank: shorterIsBetter},
	"auth.host_aliases":    {scope: InCluster, impact: clients, inCluster: unordered},
	"auth.issuers":         {scope: AtBothSites, impact: clients, inCluster: trustedIssuers, atSites: trustedIssuers, rank: setIsBetter},
	"auth.unsigned_admin":  {scope: AtBothSites, impact: security, rank: ascending("loopback", "owner", "off")},

	"proxy.trusted":  {scope: InCluster, impact: security, inCluster: addressRanges},
	"proxy.protocol": {scope: InCluster, impact: clients, inCluster: unordered},

	"log.level":  {scope: Local},
	"log.format": {scope: Local},

	"storage.segment_bytes":   {scope: Local},
	"storage.cache_bytes":     {scope: Local},
	"storage.soft_free_bytes": {scope: Local},
	"storage.hard_free_bytes": {scope: Local},
	"storage.fetch_rate":      {scope: Local},
	"storage.scrub_rate":      {scope: Local},
	"storage.scrub_pause":     {scope: Local},
	"storage.direct_writes":   {scope: Local},
	"storage.erase_deadline":  {scope: AtBothSites, impact: security, rank: shorterIsBetter},

	// Each node may have its own keys, but a message is only as protected as its least protected replica.
	"storage.encryption":  {scope: AtBothSites, impact: security, rank: ascending("off", "on")},
	"storage.key_file":    {scope: AtBothSites, partOf: "storage.encryption", file: "put a storage key into %s; cmq cluster secret prints one"},
	"storage.key_command": {scope: AtBothSites, partOf: "storage.encryption"},

	// Each node may have its own collector, but spans are missing if a node has none.
	"trace.max_bytes":               {scope: Local},
	"trace.otlp_endpoint":           {scope: InCluster, impact: behavior, inCluster: presence},
	"trace.otlp_authorization":      {scope: InCluster, impact: behavior},
	"trace.otlp_authorization_file": {scope: InCluster, partOf: "trace.otlp_authorization"},

	// Each site may have its own mail server and SMS gateway, but if one site has them, the other needs them too.
	"push.allow":                  {scope: AtBothSites, impact: messages, inCluster: addressRanges, atSites: addressRanges},
	"push.host_connections":       {scope: InCluster, impact: behavior},
	"push.sign_for_queues":        {scope: AtBothSites, impact: security, rank: ascending("off", "on")},
	"push.smtp_addr":              {scope: AtBothSites, impact: messages, atSites: presence, rank: setIsBetter},
	"push.smtp_from":              {scope: InCluster, impact: messages, rank: setIsBetter},
	"push.smtp_user":              {scope: InCluster, impact: messages, rank: setIsBetter},
	"push.smtp_password":          {scope: InCluster, impact: messages, rank: setIsBetter},
	"push.smtp_password_file":     {scope: InCluster, partOf: "push.smtp_password"},
	"push.smtp_tls":               {scope: InCluster, impact: messages},
	"push.sms_url":                {scope: AtBothSites, impact: messages, atSites: presence, rank: setIsBetter},
	"push.sms_body":               {scope: InCluster, impact: messages},
	"push.sms_content_type":       {scope: InCluster, impact: messages},
	"push.sms_authorization":      {scope: InCluster, impact: messages, rank: setIsBetter},
	"push.sms_authorization_file": {scope: InCluster, partOf: "push.sms_authorization"},

	"limits.queues_per_owner":        {scope: AtBothSites, impact: behavior, stored: true},
	"limits.topics_per_owner":        {scope: AtBothSites, impact: behavior, stored: true},
	"limits.subscriptions_per_topic": {scope: AtBothSites, impact: behavior, stored: true},
	"limits.set_rate":                {scope: InCluster, impact: behavior},
	"limits.request_bytes":           {scope: AtBothSites, impact: clients},
	"limits.tcp_connections":         {scope: Local},
	"limits.tcp_unauthenticated":     {scope: Local},
	"limits.tcp_auth_timeout":        {scope: InCluster, impact: behavior},
	"limits.tcp_idle_timeout":        {scope: InCluster, impact: behavior},

	"usage.retention": {scope: AtBothSites, impact: behavior, stored: true},
	"audit.retention": {scope: AtBothSites, impact: behavior, stored: true},

	"monitor.interval":     {scope: InCluster, impact: behavior},
	"monitor.max_queues":   {scope: InCluster, impact: behavior},
	"monitor.slow_request": {scope: Local},

	"shutdown.deadline": {scope: Local},
}

func setIsBetter(value string) int64 { return int64(min(len(value), 1)) }

// ascending ranks values by their position. An empty value ranks like the first.
func ascending(values ...string) func(string) int64 {
	return func(value string) int64 { return int64(max(slices.Index(values, value), 0)) }
}

// shorterIsBetter ranks a time limit, for which 0s means no limit.
func shorterIsBetter(value string) int64 {
	limit, _ := time.ParseDuration(value) // format has written it
	if limit == 0 {
		return math.MinInt64
	}
	return -int64(limit)
}
