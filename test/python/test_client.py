"""The installed client against honest signers, and against one that lies."""
import json
import re
import shutil
import threading
import unittest
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

import musig_paxos
from helpers import FOLDER, KEY, PATIENT, SETTINGS, Liar, addresses, connect, genesis, opening, payment
from musig_paxos import (BadInput, Client, CursorLost, NotFound, Rejected, SigningKey, Transaction, Unauthorized,
                         VerificationFailed, verify_proof)
from musig_paxos.encoding import canonical_json, parse_json


def inflate(line): return re.sub(r'(balance\\?":)100\b', r'\g<1>999', line)


class Offline(unittest.TestCase):
    def test_the_installed_package_is_tested(self):
        self.assertIn('site-packages', musig_paxos.__file__)

    def test_the_deepest_receipt_is_read_and_written(self):
        for text in ('{"a":' * 500 + '1' + '}' * 500, '[' * 500 + ']' * 500):
            self.assertEqual(canonical_json(parse_json(text)), text)

    def test_canonical_json_is_that_of_javascript(self):
        for text, canonical in SETTINGS['canonical']:
            self.assertEqual(canonical_json(json.loads(text, parse_int=float)), canonical)

    def test_wrong_arguments(self):
        client = connect()
        for reason, call in [
            ('twice', lambda: client.transaction([], b'')),
            ('list of keys', lambda: client.transaction('acct:a', b'')),
            ('129 bytes', lambda: client.transaction(['k' * 129], b'')),
            ('nan', lambda: client.transaction(['k'], float('nan'))),
            ('limit', lambda: client.transaction(['k'], bytes(300_000))),
            ('32 bytes', lambda: SigningKey(b'short')),
            ('timeout is None', lambda: connect(timeout=None)),
            ('timeout is inf', lambda: connect(timeout=float('inf'))),
            ('expires_in is', lambda: client.transaction(['k'], b'', expires_in='60')),
            ('on this machine', lambda: connect(['http://signer.example:7000'])),
            ('one word', lambda: connect(token='a\r\nb')),
            ('not a cursor', lambda: client.subscribe(after='yesterday')),
            ('transaction id', lambda: client.wait('../status')),
            ('cannot read the cluster', lambda: Client.from_folder(FOLDER / 'missing')),
        ]:
            with self.subTest(reason), self.assertRaisesRegex(BadInput, reason): call()


class Online(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.client, cls.trusting = Client.from_folder(FOLDER, timeout=PATIENT), connect(verify=False)
        cls.opened = cls.trusting.submit(opening(cls.client, 'ann'))
        cls.trusting.submit(opening(cls.client, 'bob'))

    def misled(self, *lie, **options):
        """Returns a client whose first signer lies."""
        first, *others = addresses()
        return connect([Liar(self, first, *lie).url, *others], **options)

    def test_a_listener_at_the_port_of_a_folder_gets_no_request(self):
        cluster = json.loads((FOLDER / 'cluster.json').read_text())
        # A relay gets a true proof from the signer, but for another connection.
        relay = Liar(self, addresses()[0])
        for signer in cluster['signers']: signer['url'] = relay.url
        with TemporaryDirectory() as folder:
            for name in ('manifest.json', 'token'): shutil.copy(FOLDER / name, folder)
            Path(folder, 'cluster.json').write_text(json.dumps(cluster))
            for token in (None, 'another-token'):
                with self.assertRaisesRegex(VerificationFailed, 'does not know the token') as caught:
                    Client.from_folder(folder, token, timeout=PATIENT).submit(opening(self.client, 'eve'))
                self.assertTrue(caught.exception.definite)
        self.assertEqual(relay.requests, 0)

    def test_submit_and_read(self):
        for name in ('cy', 'dee'): self.trusting.submit(opening(self.client, name))
        transaction = payment(self.client, 'cy', 'dee', 30)
        result = self.client.submit(transaction)
        self.assertEqual((result.ok, result.verified, result.id), (True, True, transaction.id))
        again = self.trusting.submit(Transaction.from_json(genesis(), json.loads(json.dumps(transaction.to_json()))))
        self.assertEqual((again.position, again.verified), (result.position, False))
        value = self.client.read('acct:dee')
        self.assertEqual((value.value['balance'], value.verified), (130, True))
        self.assertEqual(self.client.query('acct:cy')['balance'], 70)
        self.assertIsNone(self.trusting.read('acct:nobody').value)
        self.assertEqual(self.trusting.wait(result.id).transaction.sender, KEY.public_key)
        self.assertFalse(self.trusting.submit(payment(self.client, 'cy', 'dee', 999)).ok)

    def test_only_a_client_that_trusts_the_signers_takes_their_refusal_as_definite(self):
        for verify in (True, False):
            for kind, call in [
                (Rejected, lambda: connect(verify=verify).submit(self.client.transaction(['k'], {'op': 'unknown'}))),
                (Rejected, lambda: connect(verify=verify).submit(replace(opening(self.client, 'x'), signature=bytes(64)))),
                (Unauthorized, lambda: connect(token='wrong', verify=verify).submit(opening(self.client, 'x'))),
            ]:
                with self.subTest(kind), self.assertRaises(kind) as caught: call()
                self.assertEqual(caught.exception.definite, not verify)
                self.assertEqual('again=True' in str(caught.exception), verify)

    def test_refusals_of_reads_are_definite(self):
        for kind, call in [
            (NotFound, lambda: self.client.query('acct:nobody')),
            (CursorLost, lambda: self.client.subscribe(after='0-1~' + '0' * 32)),
        ]:
            with self.subTest(kind), self.assertRaises(kind) as caught: call()
            self.assertTrue(caught.exception.definite)

    def test_nothing_is_definite_about_a_transaction_of_an_earlier_call(self):
        for kind, call in [
            (NotFound, lambda: self.client.wait('0' * 64)),
            (Unauthorized, lambda: connect(token='wrong').submit(opening(self.client, 'x'), again=True)),
        ]:
            with self.subTest(kind), self.assertRaises(kind) as caught: call()
            self.assertFalse(caught.exception.definite)

    def test_a_tampered_proof_file_proves_nothing(self):
        manifest = genesis()
        file = self.client.prove(self.opened.id, manifest)
        self.assertEqual(verify_proof(manifest, file).receipt, self.opened.receipt)
        for change in [
            {'receipt': inflate(file['receipt'])},
            {'transaction': {**file['transaction'], 'client': None}},
            {'proof': {**file['proof'], 'signers': '01'}},
            {'proof': {**file['proof'], 'epoch': 1}},
            {'proof': None},
        ]:
            with self.subTest(change), self.assertRaises(VerificationFailed): verify_proof(manifest, {**file, **change})

    def test_forged_receipts_values_and_events_are_replaced_by_true_ones(self):
        for verify, balance in ((False, 999), (True, 100)):
            self.assertEqual(self.misled(inflate, verify=verify).wait(self.opened.id).receipt['result']['balance'], balance)
            self.assertEqual(self.misled(inflate, verify=verify).read('acct:ann').value['balance'], balance)
            self.assertEqual(self.misled(inflate, verify=verify).query('acct:ann')['balance'], balance)
            with self.misled(inflate, verify=verify).subscribe(keys=['acct:ann'], after='start') as events:
                self.assertEqual(next(events).receipt['result']['balance'], balance)

    def test_a_client_that_has_only_a_liar_fails(self):
        client = connect([Liar(self, addresses()[0], inflate).url])
        with self.assertRaisesRegex(VerificationFailed, 'may still be executed') as caught: client.submit(opening(client, 'eve'))
        self.assertFalse(caught.exception.definite)
        forged_content = Liar(self, addresses()[0], lambda line: line.replace('"payload":"7b', '"payload":"5b'))
        with connect([forged_content.url], verify=False).subscribe(after='start') as events:
            with self.assertRaisesRegex(VerificationFailed, 'does not match its id'): next(events)

    def test_one_signer_cannot_make_a_rejection_definite(self):
        client = connect([Liar(self, addresses()[0], refusal=(422, 'REJECTED')).url])
        transaction = opening(client, 'fay')
        with self.assertRaises(Rejected) as caught: client.submit(transaction)
        self.assertFalse(caught.exception.definite)
        self.assertTrue(self.trusting.wait(transaction.id).ok)

    def test_a_lost_response_does_not_execute_a_transaction_twice(self):
        for name in ('gil', 'hal'): self.trusting.submit(opening(self.client, name))
        self.assertTrue(self.misled(lambda _: None, verify=False).submit(payment(self.client, 'gil', 'hal')).ok)
        self.assertEqual(self.client.query('acct:hal')['balance'], 101)

    def test_closing_ends_the_iteration_of_another_thread(self):
        with self.client.subscribe(prefixes=['quiet:']) as events:
            reader = threading.Thread(target=list, args=(events,))
            reader.start()
            events.close()
            reader.join()
