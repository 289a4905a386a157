// Validates envelope.json from the host in the argument. The validator must accept the envelope, and must refuse it after a change of the message.
const assert = require("node:assert");
const MessageValidator = require("sns-validator");
const envelope = require("./envelope.json");

const validator = new MessageValidator(new RegExp(`^${RegExp.escape(process.argv[2])}$`));
validator.validate({ ...envelope }, (error) => {
  assert.ifError(error);
  validator.validate({ ...envelope, Message: "changed" }, (error) => console.log(envelope.SignatureVersion, error.message));
});
