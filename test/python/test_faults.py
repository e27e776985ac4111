"""The installed client while signers are killed, frozen and replaced, and over TLS."""
import json
import ssl
import unittest
from itertools import islice
from urllib.request import Request, urlopen
from unittest import mock

from helpers import FOLDER, PATIENT, SETTINGS, Liar, addresses, connect, genesis, musig, opening, payment
from musig_paxos import (Client, Manifest, SigningKey, Unauthorized, Unavailable, VerificationFailed, verify_proof)
from musig_paxos.connections import Connection


def submit_together(transactions):
    """Submits transactions in one request, so that they share a batch."""
    body = json.dumps({'transactions': [one.to_json() for one in transactions]}).encode()
    headers = {'Content-Type': 'application/json', 'Authorization': 'Bearer ' + (FOLDER / 'token').read_text().strip()}
    with urlopen(Request(addresses()[1] + '/api/transactions?timeoutMs=60000', body, headers)) as response:
        return sorted(json.load(response)['results'], key=lambda result: result['index'])


class Faults(unittest.TestCase):
    """The tests run in the order of their names."""

    @classmethod
    def setUpClass(cls):
        cls.client = connect()
        for name in ('ida', 'jo', 'kim'): cls.client.submit(opening(cls.client, name))

    def test_1_every_cursor_resumes_exactly_also_inside_a_batch(self):
        with self.client.subscribe(keys=['acct:jo']) as events: start = events.cursor
        results = submit_together([payment(self.client, 'ida', name) for name in ('jo', 'kim', 'jo', 'jo')])
        self.assertEqual(len({result['batchId'] for result in results}), 1)
        ids = [result['txId'] for result in results if 'acct:jo' in result['position']]
        ids.append(self.client.submit(payment(self.client, 'ida', 'jo')).id)
        for verify in (True, False):
            cursor, received = start, []
            for address in addresses()[:4]:
                with connect([address], verify=verify).subscribe(prefixes=['acct:j'], after=cursor) as events:
                    result = next(events)
                cursor = result.cursor
                received.append(result.id)
            self.assertEqual(received, ids)

    def test_2_old_values_and_repeated_batches_are_refused_despite_their_proofs(self):
        first = []
        def replay(line):
            first.append(line)
            return first[0]
        client = connect([Liar(self, addresses()[0], replay).url, *addresses()[1:]])
        before = client.read('acct:kim')
        self.client.submit(payment(client, 'ida', 'kim'))
        self.assertEqual(client.read('acct:kim', fresh=False), before, 'the client has not seen the payment')
        fresh = connect([Liar(self, addresses()[0], replay).url, *addresses()[1:]]).read('acct:kim')
        self.assertEqual(fresh.value['balance'], before.value['balance'] + 1)
        client.submit(payment(client, 'ida', 'kim'))
        client._failover.signers.sort(key=lambda signer: signer.address in addresses())
        self.assertEqual(client.read('acct:kim', fresh=False).value['balance'], before.value['balance'] + 2)

        lines = []
        def repeat(line):
            if lines or line.startswith('data: {"txId"'): lines.append(line)
            return line + '\n' + ''.join(lines) if line.startswith('data: {"batch"') else line
        with connect([Liar(self, addresses()[0], repeat).url]).subscribe(keys=['acct:kim'], after='start') as events:
            next(events)
            with self.assertRaisesRegex(VerificationFailed, 'repeated'): next(events)

    def test_3_a_signer_is_killed_while_it_has_a_transaction_and_a_subscriber(self):
        def kill(_): musig('cluster', 'kill', '0')
        before = self.client.read('acct:jo').value['balance']
        client = connect([Liar(self, addresses()[0], kill).url, *addresses()[1:]])
        with connect().subscribe(keys=['acct:jo']) as events:
            ids = [client.submit(payment(client, 'ida', 'jo')).id, connect().submit(payment(client, 'ida', 'jo')).id]
            self.assertEqual([result.id for result in islice(events, 2)], ids)
        self.assertEqual(connect().read('acct:jo').value['balance'], before + 2)
        alone = connect(addresses()[:1], timeout=0.5)
        with self.assertRaisesRegex(Unavailable, 'cannot connect') as caught: alone.submit(payment(client, 'ida', 'jo'))
        self.assertTrue(caught.exception.definite)
        musig('cluster', 'restart', '0')

    def test_4_a_signer_is_frozen(self):
        with connect().subscribe(keys=['acct:jo']) as events:
            musig('cluster', 'pause', '0')
            try:
                client = connect(timeout=40)
                self.assertEqual(client.submit(payment(client, 'ida', 'jo')).id, next(events).id)
            finally:
                musig('cluster', 'resume', '0')

    def test_5_proofs_verify_across_reconfigurations(self):
        client, old = connect(), self.client.submit(payment(self.client, 'ida', 'jo'))
        with client.subscribe() as events:
            musig('cluster', 'admit')
            musig('cluster', 'evict', '0')
            new = Client.from_folder(FOLDER, timeout=PATIENT).submit(payment(client, 'ida', 'jo'))
            self.assertTrue(next(result for result in events if result.id == new.id).verified)
        self.assertEqual(client.manifest.epoch, 2)
        self.assertTrue(connect().submit(payment(client, 'ida', 'jo')).verified)
        file = client.prove(old.id, genesis())
        self.assertEqual((len(file['reconfigurations']), verify_proof(genesis(), file).receipt), (2, old.receipt))
        (FOLDER.parent / 'proof.json').write_text(json.dumps(file))
        self.assertRegex(musig('verify', 'proof', str(FOLDER.parent / 'proof.json'), '--manifest', str(FOLDER / 'manifest.json')), '^Valid')
        with self.assertRaises(VerificationFailed):
            verify_proof(genesis(), {**file, 'reconfigurations': file['reconfigurations'][::-1]})

    def test_6_an_exported_key(self):
        path = str(FOLDER.parent / 'key.json')
        musig('keys', 'gen', '--kind', 'client', '--name', 'python', '--insecure')
        musig('keys', 'export', 'python', '--insecure', '--out', path)
        with open(path) as file: self.assertEqual(SigningKey.load(path).public_key.hex(), json.load(file)['publicKey'])


class Tls(unittest.TestCase):
    """One remote signer, which shows its web certificate to callers that use its host name."""

    def client(self, token='submit', host='localhost', manifest=None, **options):
        tls = SETTINGS['tls']
        return Client([f"https://{host}:{tls['port']}"], manifest or Manifest.load(tls['manifest']), tls.get(token), timeout=PATIENT, **options)

    def test_the_link_key_or_a_trusted_authority_authenticates_the_signer(self):
        trusting = ssl.create_default_context(cafile=SETTINGS['tls']['authority'])
        for i, client in enumerate([self.client(), self.client(host='127.0.0.1'), self.client(tls=trusting)]):
            with client.subscribe() as events:
                self.assertEqual(client.submit(opening(client, f'tls{i}')).id, next(events).id)

    def test_other_servers_are_refused(self):
        for client in (self.client(manifest=genesis()), self.client(tls=ssl.create_default_context())):
            with self.assertRaisesRegex(VerificationFailed, 'link key|not trusted') as caught:
                client.submit(opening(client, 'x'))
            self.assertTrue(caught.exception.definite)

    def test_the_signer_gets_only_its_credential(self):
        trusting = ssl.create_default_context(cafile=SETTINGS['tls']['authority'])
        for client in (self.client(), self.client(tls=trusting)):
            with mock.patch.object(Connection, 'sendall', autospec=True, side_effect=Connection.sendall) as sendall:
                client.read('acct:x')
            self.assertEqual({b'Bearer musig_cred1_' in call.args[1] for call in sendall.call_args_list}, {True})

    def test_tokens(self):
        reader = self.client('read')
        self.assertTrue(reader.read('acct:x').verified)
        with self.assertRaisesRegex(Unauthorized, 'role'): reader.submit(opening(reader, 'x'))
        with self.assertRaisesRegex(Unauthorized, 'token is needed'): self.client(None).subscribe()
