executable('tests', 'engine_box.c', 'test_costs.c', 'test_engine.c', '../../bench/cost_box.c',
  '../../bench/cost_cases.c', dependencies: [criterion, engine, libm], override_options: quickly)
