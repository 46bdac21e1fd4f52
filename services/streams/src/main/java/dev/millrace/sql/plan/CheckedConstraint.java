package dev.millrace.sql.plan;

import dev.millrace.sql.UserError;
import java.util.Arrays;
import org.apache.flink.api.dag.Transformation;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.apache.flink.streaming.api.operators.SimpleOperatorFactory;
import org.apache.flink.streaming.api.transformations.OneInputTransformation;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.runtime.operators.sink.constraint.Constraint;
import org.apache.flink.table.runtime.operators.sink.constraint.ConstraintEnforcer;
import org.apache.flink.table.runtime.operators.sink.constraint.ConstraintEnforcerExecutor;
import org.apache.flink.table.runtime.operators.sink.constraint.EnforcerException;

/**
 * Fails the job without a restart if a row violates a sink's constraint, such as NOT NULL. A
 * restart would only fail at the same row.
 */
record CheckedConstraint(Constraint constraint) implements Constraint {
  /** Wraps the constraints of an operator, if it has any. */
  static void install(Transformation<?> operator) {
    if (operator instanceof OneInputTransformation<?, ?> step
        && step.getOperatorFactory() instanceof SimpleOperatorFactory<?> factory
        && factory.getOperator() instanceof ConstraintEnforcer enforcer) {
      var executor = (ConstraintEnforcerExecutor) Fields.get(enforcer, "executor");
      Constraint[] constraints = executor.getConstraints();
      Arrays.setAll(constraints, index -> new CheckedConstraint(constraints[index]));
    }
  }

  @Override
  public RowData enforce(RowData row) {
    try {
      return constraint.enforce(row);
    } catch (EnforcerException error) {
      throw new SuppressRestartsException(
          new UserError("a row does not fit its table: %s", error.getMessage()));
    }
  }
}
