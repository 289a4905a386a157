<?php
// Tests of Symfony Messenger and of async-aws, the SQS client that Messenger uses. Debian 12 has versions that use the Query protocol.

require 'Symfony/Component/Messenger/Bridge/AmazonSqs/autoload.php';

use AsyncAws\Sqs\Exception;
use AsyncAws\Sqs\SqsClient;
use Symfony\Component\Messenger\Bridge\AmazonSqs\Transport\AmazonSqsTransport;
use Symfony\Component\Messenger\Bridge\AmazonSqs\Transport\Connection;
use Symfony\Component\Messenger\Envelope;
use Symfony\Component\Messenger\Stamp\DelayStamp;

function expectSame(mixed $expected, mixed $actual): void
{
    if ($expected !== $actual) {
        throw new LogicException(sprintf('got %s instead of %s', var_export($actual, true), var_export($expected, true)));
    }
}

function expectException(string $class, callable $request): void
{
    try {
        $request()->resolve();
    } catch (Throwable $exception) {
        expectSame($class, $exception::class);
        return;
    }
    throw new LogicException("the request succeeded instead of throwing $class");
}

// Calls $attempt until it returns a value that is not empty, and returns that value.
function poll(callable $attempt): mixed
{
    for ($deadline = time() + 60; time() < $deadline; usleep(100_000)) {
        $result = $attempt();
        if ($result) {
            return $result;
        }
    }
    throw new LogicException('no result within 60 s');
}

function connect(): Connection
{
    $address = parse_url(getenv('AWS_ENDPOINT_URL'));
    $key = getenv('AWS_ACCESS_KEY_ID').':'.getenv('AWS_SECRET_ACCESS_KEY');
    return Connection::fromDsn("sqs://$key@{$address['host']}:{$address['port']}/messenger?sslmode=disable");
}

// The transport creates its queue at the first send.
function testMessenger(): void
{
    $transport = new AmazonSqsTransport(connect());
    $transport->send(new Envelope((object) ['text' => 'now 你好']));
    $transport->send(new Envelope((object) ['text' => 'later'], [new DelayStamp(1000)]));
    $texts = [];
    while (count($texts) < 2) {
        [$envelope] = poll(fn () => [...$transport->get()]);
        $texts[] = $envelope->getMessage()->text;
        $transport->ack($envelope);
    }
    sort($texts);
    expectSame(['later', 'now 你好'], $texts);
}

// Messenger's JSON serializer uses such headers. Names that SQS does not allow are sent together in the attribute X-Symfony-Messenger.
function testMessengerHeaders(): void
{
    $connection = connect();
    $headers = ['X-Message-Stamp-App\Stamp' => '[{"bus":"default"}]', 'type' => 'App\Order'];
    $connection->send('{}', $headers);
    $message = poll(fn () => $connection->get());
    expectSame($headers, $message['headers']);
    $connection->delete($message['id']);
}

function testAttributesAndLateDelete(SqsClient $sqs): void
{
    $queue = ['QueueUrl' => $sqs->createQueue(['QueueName' => 'attributes'])->getQueueUrl()];
    $sqs->sendMessage($queue + ['MessageBody' => 'slow', 'MessageAttributes' => [
        'price' => ['DataType' => 'Number', 'StringValue' => '12.5'],
        'image' => ['DataType' => 'Binary', 'BinaryValue' => "\x00\xff\x80"],
    ]])->resolve();
    [$message] = $sqs->receiveMessage($queue + ['WaitTimeSeconds' => 20, 'MessageAttributeNames' => ['All']])->getMessages();
    ['price' => $price, 'image' => $image] = $message->getMessageAttributes();
    expectSame(['Number', '12.5', "\x00\xff\x80"], [$price->getDataType(), $price->getStringValue(), $image->getBinaryValue()]);

    $handle = ['ReceiptHandle' => $message->getReceiptHandle()];
    $visible = fn () => $sqs->getQueueAttributes($queue + ['AttributeNames' => ['All']])->getAttributes()['ApproximateNumberOfMessages'];
    $sqs->changeMessageVisibility($queue + $handle + ['VisibilityTimeout' => 1])->resolve();
    poll(fn () => $visible() === '1');
    $sqs->deleteMessage($queue + $handle)->resolve();
    expectSame('0', $visible());
}

function testBatchesAndErrors(SqsClient $sqs): void
{
    $queue = ['QueueUrl' => $sqs->createQueue(['QueueName' => 'batches'])->getQueueUrl()];
    $entry = ['Id' => 'valid', 'MessageBody' => 'a'];
    $sent = $sqs->sendMessageBatch($queue + ['Entries' => [$entry, ['Id' => 'invalid', 'MessageBody' => "\0"]]]);
    expectSame(['valid', 'InvalidMessageContents'], [$sent->getSuccessful()[0]->getId(), $sent->getFailed()[0]->getCode()]);
    [$message] = $sqs->receiveMessage($queue + ['WaitTimeSeconds' => 20, 'MaxNumberOfMessages' => 10])->getMessages();
    $deleted = $sqs->deleteMessageBatch($queue + ['Entries' => [['Id' => 'a', 'ReceiptHandle' => $message->getReceiptHandle()]]]);
    expectSame('a', $deleted->getSuccessful()[0]->getId());

    expectException(Exception\QueueDoesNotExistException::class, fn () => $sqs->getQueueUrl(['QueueName' => 'missing']));
    expectException(Exception\QueueNameExistsException::class, fn () => $sqs->createQueue(['QueueName' => 'batches', 'Attributes' => ['VisibilityTimeout' => '5']]));
    expectException(Exception\ReceiptHandleIsInvalidException::class, fn () => $sqs->deleteMessage($queue + ['ReceiptHandle' => 'no handle']));
    expectException(Exception\BatchEntryIdsNotDistinctException::class, fn () => $sqs->sendMessageBatch($queue + ['Entries' => [$entry, $entry]]));
}

testMessenger();
testMessengerHeaders();
$sqs = new SqsClient(['endpoint' => getenv('AWS_ENDPOINT_URL')]);
testBatchesAndErrors($sqs);
testAttributesAndLateDelete($sqs);
