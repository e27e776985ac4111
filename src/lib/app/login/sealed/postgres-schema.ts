/** The tables of a store in PostgreSQL (reference/sealed-values.md, *Stores*). */
import { MIN_CHARGED_BYTES } from './store.js'

const DURABLE_TABLES = ['musig_sealed', 'musig_sealed_label', 'musig_sealed_pseudonyms']

/** Without compression, reading a part of a value does not read all that comes before it. */
export const SCHEMA = `DO $schema$ BEGIN
  PERFORM pg_advisory_xact_lock(hashtext('musig_sealed'));
  IF EXISTS (SELECT FROM pg_tables WHERE tablename = 'musig_sealed' AND schemaname = current_schema()) THEN RETURN; END IF;
  CREATE TABLE musig_sealed_label (is_only boolean PRIMARY KEY DEFAULT true, label text NOT NULL);
  CREATE TABLE musig_sealed_pseudonyms (person text PRIMARY KEY, owner text NOT NULL);
  CREATE INDEX ON musig_sealed_pseudonyms (owner);
  CREATE TABLE musig_sealed_usage (name text PRIMARY KEY, bytes bigint NOT NULL);
  CREATE TABLE musig_sealed_uploads (upload uuid, number integer, owner text NOT NULL, part bytea NOT NULL,
    stored_at timestamptz NOT NULL DEFAULT now(), PRIMARY KEY (upload, number));
  CREATE TABLE musig_sealed (sealed text PRIMARY KEY, owner text NOT NULL, envelope bytea NOT NULL,
    stored_at timestamptz NOT NULL DEFAULT now());
  CREATE INDEX ON musig_sealed (owner);
  ALTER TABLE musig_sealed ALTER envelope SET STORAGE EXTERNAL;
  CREATE FUNCTION musig_sealed_charge() RETURNS trigger LANGUAGE plpgsql AS $$
    DECLARE charged text := coalesce(NEW.owner, OLD.owner); change bigint := 0;
    BEGIN
      IF TG_OP <> 'DELETE' THEN change := greatest(length(NEW.envelope), ${MIN_CHARGED_BYTES}); END IF;
      IF TG_OP <> 'INSERT' THEN change := change - greatest(length(OLD.envelope), ${MIN_CHARGED_BYTES}); END IF;
      INSERT INTO musig_sealed_usage AS used VALUES (split_part(charged, '@', 2), change), (charged, change)
        ON CONFLICT (name) DO UPDATE SET bytes = used.bytes + change;
      DELETE FROM musig_sealed_usage WHERE name = charged AND bytes = 0;
      RETURN NULL;
    END $$;
  CREATE TRIGGER charge AFTER INSERT OR UPDATE OR DELETE ON musig_sealed
    FOR EACH ROW EXECUTE FUNCTION musig_sealed_charge();
  CREATE FUNCTION musig_sealed_commit_durably() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
      IF current_setting('synchronous_commit') = 'off' THEN PERFORM set_config('synchronous_commit', 'on', true); END IF;
      RETURN NULL;
    END $$;
  ${DURABLE_TABLES.map(
    (table) => `CREATE TRIGGER commit_durably BEFORE INSERT OR UPDATE OR DELETE ON ${table}
    EXECUTE FUNCTION musig_sealed_commit_durably();`,
  ).join('\n')}
END $schema$`

/**
 * `ANALYZE` copies samples of each column into `pg_stats`, where no erasure reaches them. Setting a column's
 * type deletes its samples without rewriting the table, and also resets its storage. The tables must be
 * locked for that, and all other statements would wait with this one behind a running `pg_dump`.
 */
export const STOP_SAMPLING = `DO $sampling$ BEGIN
  IF NOT EXISTS (SELECT FROM pg_attribute WHERE attstattarget IS DISTINCT FROM 0 AND (attrelid, attname) IN (
    ('musig_sealed'::regclass, 'envelope'), ('musig_sealed_uploads'::regclass, 'part'),
    ('musig_sealed_pseudonyms'::regclass, 'person'))) THEN RETURN; END IF;
  PERFORM set_config('lock_timeout', '500ms', true);
  ALTER TABLE musig_sealed_uploads ALTER part TYPE bytea, ALTER part SET STATISTICS 0;
  ALTER TABLE musig_sealed ALTER envelope TYPE bytea, ALTER envelope SET STATISTICS 0;
  ALTER TABLE musig_sealed ALTER envelope SET STORAGE EXTERNAL;
  ALTER TABLE musig_sealed_pseudonyms ALTER person TYPE text, ALTER person SET STATISTICS 0;
END $sampling$`
