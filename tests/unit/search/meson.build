executable('tests', [
    'search_model.c', 'search_model_changes.c', 'search_model_keys.c', 'search_model_match.c',
    'search_model_pipeline.c', 'search_model_query.c', 'search_pair.c', 'test_index_record.c', 'test_query_syntax.c',
    'test_search.c', 'test_search_aggregate.c', 'test_search_contents.c', 'test_search_definitions.c',
    'test_search_documents.c', 'test_search_extras.c', 'test_search_graphs.c', 'test_search_hybrid.c',
    'test_search_inspection.c', 'test_vector_export.c', 'test_vector_graph.c',
  ],
  dependencies: [criterion, engine, libm, storages_fixtures], override_options: quickly)
