// Package awscredentials signs requests with credentials of AWS, and renews temporary credentials before they expire.
// Package cli/awsconfig finds them. The two are apart so that code which only signs does not link AWS's modules.
package awscredentials
