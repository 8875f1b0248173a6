"""Tells the suite what SQLite can do. By default, it would skip the tests of these features."""

from sqlalchemy.testing import exclusions
from sqlalchemy.testing.requirements import SuiteRequirements

FEATURES = """
    autocommit check_constraint_reflection computed_columns computed_columns_reflect_persisted computed_columns_stored
    computed_columns_virtual create_table_as create_temp_table_as ctes ctes_with_values date_historic datetime_historic
    datetime_literals expression_server_defaults fetch_expression fetch_offset_with_options
    fk_constraint_option_reflection_ondelete_noaction fk_constraint_option_reflection_ondelete_restrict
    fk_constraint_option_reflection_onupdate_restrict float_or_double_precision_behaves_generically
    foreign_key_constraint_name_reflection foreign_key_constraint_option_reflection_ondelete
    foreign_key_constraint_option_reflection_onupdate indexes_check_column_order indexes_with_expressions
    infinity_floats inline_check_constraint_reflection isolation_level json_array_indexes json_type
    legacy_unconditional_json_extract nvarchar_types order_by_collation percent_schema_names
    precision_numerics_retains_significant_digits reflect_table_options reflects_pk_names regexp_match
    repeated_column_foreign_keys repeated_remote_col_foreign_keys savepoints server_defaults skip_autocommit_rollback
    supports_bitwise_and supports_bitwise_not supports_bitwise_or supports_bitwise_shift supports_bitwise_xor
    table_ddl_if_exists index_ddl_if_exists temp_table_names temporary_views tuple_in tuple_in_w_empty unicode_ddl
    update_from view_column_reflection view_reflection views window_functions window_range window_range_numeric
""".split()


class Requirements(SuiteRequirements):
    # Otherwise, the fixtures of all tests of reflection would need ATTACH.
    schemas = property(lambda _: exclusions.skip_if(lambda config: config.db.driver == "dqlite", "needs ATTACH"))
    # With sqlite3, the database is in memory.
    independent_connections = property(lambda _: exclusions.skip_if("+pysqlite"))
    implicitly_named_constraints = property(lambda _: exclusions.closed())

    def get_order_by_collation(self, config):
        return "NOCASE"


for feature in FEATURES:
    setattr(Requirements, feature, property(lambda _: exclusions.open()))
