// Package importcmd has the command cmq import sqs. Package sqsimport does its work.
package importcmd
